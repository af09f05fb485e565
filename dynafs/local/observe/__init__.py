"""Log events and metrics: one catalogue of each. Callers pass the values."""
