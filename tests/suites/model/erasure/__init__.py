"""A randomised model of erasure coding. `tools/dev sim erasure --help` runs it.

One partition, files of one chunk, code 4+2, N = 3, W = 2. A piece is a whole copy or a fragment, without bytes. Records
are one linearizable map. Every request and job is a generator that yields before each message, and can stall or stop
there. Nodes go down, lose their disks, or die and are replaced; one zone at a time has unrepaired losses.

After every step, each chunk that a record lists must survive the loss of any zone, or be decodable while a loss is
unrepaired; only pieces at their places in the reading table count. Reads and writes must succeed if one zone at most
was in trouble. At rest, every slot of a listed chunk is at its holder and nothing else is stored. Each planted bug
leaves out one part of the rule.

Each class adds to the one before: `cluster` has the state and the messages, `requests` what clients do, `jobs` the
background work, and `run` the faults, the checks and the schedule. Ranges, wrong fragments, rollbacks, versions and
turning the code off are left to the simulator.
"""
