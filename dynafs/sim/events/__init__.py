"""Bucket events in the simulator: rules for the buckets of any plan, webhooks that fail, and a checker."""
