"""Routes of versioned buckets: their configuration, listings of versions and of the past, restores, and locks."""
