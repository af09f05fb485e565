"""How does a node serve its peers?

This package is the receiving end of a coordinator's quorum requests.

Problem: a replica must not lose a write that it has acknowledged, nor return data that was never written.

Rule: a replica verifies, merges, stores and replies; it makes no decisions for the cluster. It acknowledges a write
once it is durable. It merges an incoming record into the local one (`records`, `record_merge`) and stores a chunk under
the hash of its bytes (`chunks`), each with its references and hints (`references`, `hints`). The fence (`fence`)
rejects requests sent by an older ring, and reads of data that may have been lost with a disk. Each component registers
its request handlers with the node's dispatcher.

Tested through the contract tests of the store, and in the simulator by damaged, repeated and late messages.
"""
