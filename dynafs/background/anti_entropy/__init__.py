"""Anti-entropy: Merkle trees find the replicas that differ, and nodes exchange only those."""
