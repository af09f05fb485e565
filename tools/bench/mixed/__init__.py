"""The loads by which people choose an object store: those that MinIO's `warp` documents, through the same SDK.

Twenty workers send requests to the first node, each to its own objects. The names of the loads end with the size of
the objects:

- `mixed_*`: 45 % GET, 30 % HEAD, 15 % PUT and 10 % DELETE
- `get_*`, `stat_*`: GET or HEAD of random objects. They are few, and are read many times
- `put_*`: new objects with new random bytes. Without TLS, the SDK signs each 64 KiB of them
- `list`: each worker lists its 200 objects again and again. A listed object counts as one operation
- `delete`: deletes those 4,000 objects in batches of 100, however long that takes. An object counts as one operation

The stores take turns at each load, in an order that each round reverses; all figures are medians of the rounds. They
run with TLS first, and then restart with plain HTTP. MinIO then also uses plain HTTP between its nodes, while dynafs
still encrypts there. Loads with objects of the same size share them, over all rounds and both schemes.

A load's time lasts until its last request has ended. Processor time is that of all nodes; it includes the opening of
the 20 connections, and leaves out what a store does after the load.

The generator remembers the name and the CRC-32C of each object. It compares the bytes of every GET, the size of every
HEAD, and the names and sizes of every listing. After a load that writes, and outside its figures, a listing must have
exactly the remaining objects, HEAD must miss up to 200 of the deleted ones, and 20 objects are read back.
"""
