"""Export: ordinary files from the data directories of stopped nodes.

Problem: when a cluster cannot start or has no quorum, its files must still be within reach, without settings or
secrets and without a risk to what is left.

Rule: the directories are only read (`source`). Their records are merged in key order, as a quorum read would merge
them, and each chunk comes from the first directory with an intact copy, or else from any four fragments (`merged`). A
file gets its name only when it is whole (`target`). Whatever may be missing is reported, including files whose names no
directory has (`coverage`). An encrypted file is written only if a given key opens it (`keys`).

Alternatives: starting the nodes with a smaller quorum needs settings, free space and a healthy index, and changes data.

Tested on the directories of real processes, also those of earlier releases.
"""
