"""Where the replicas and fragments of one object are, and in what state."""
