"""Resync: a node with an empty disk, or with new partitions, fetches its records, chunks and fragments."""
