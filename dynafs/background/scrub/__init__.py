"""Full scans: the scrub verifies every chunk, and the record walk repairs what Merkle trees do not show."""
