"""Commands that look into a running cluster: its settings, its logs, and how full its buckets are."""
