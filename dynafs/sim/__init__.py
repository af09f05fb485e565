"""Simulation: a whole cluster in one process, deterministic from one seed.

Problem: distributed bugs depend on timing. Real processes show them rarely, and never twice.

Rule: nothing of dynafs is modelled. N nodes run their real store (`storage.LocalStore` with its commit threads and
recovery) and their real services over the ports, in an event loop whose clock jumps from timer to timer. Only what lies
below the ports is simulated (`environment`). The disk (`medium`, `disk`) loses unsynced writes. The network (`network`,
`peers`) delays, loses, duplicates and reorders messages in their real encoding. Clocks (`clock`) are wrong. Commit
threads are greenlets, so a crash can fall between any two disk operations. All randomness comes from one seed. `guard`
reports code that uses real time, threads or randomness. `trace` hashes every event, and the same seed gives the same
hash in every process.

An experiment is data (`plan`: the world, the clients' steps, the faults), so it can be drawn from a seed, replayed and
shrunk (`shrink`). A run has two parts (`run`). First clients work while anything may break. Then all faults end, the
nodes must converge by themselves within a bounded time, every file is read through every node, and `checks` judge the
history. `scenarios` are named experiments, each for one situation. `planting` loads deliberate bugs from the source
tree (`tests/sim/mutants`), which the simulator must find.

Not simulated: HTTP and, except in worlds with `links`, TCP and the handshake (contract suites run them for real), and
the inside of RocksDB (its log is assumed to keep a prefix of the writes, in order).

Alternatives: fakes of the services would test the fakes. Fault injection in containers finds bugs but cannot replay
them. The approach follows FoundationDB and TigerBeetle.
"""
