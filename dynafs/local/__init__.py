"""One node's disk and connections."""
