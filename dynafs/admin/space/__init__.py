"""What takes the space of the data directories?

Problem: clients see the size of their objects, and operators the size of a disk. Between the two lie old versions,
incomplete uploads, replicas, compression, garbage and the node's own files, and each needs different advice.

Rule: every part has a source of its own. A node measures its files (`directories`) and reads the counters of its
store (`meter`); the node that is asked adds the counters of the buckets (`survey`) and makes parts of it all (`parts`).
What they fail to explain is shown as such. `advice` says what frees a part.

Alternatives: a scan of all records could tell which bucket gains from compression and shared chunks, but takes hours.

Tested on real nodes: each part against what the test has stored, and their sum against `du`.
"""
