"""Commands for versioned buckets: their configuration, restores, locks, and the removal of versions."""
