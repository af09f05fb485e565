"""Bucket events in the simulator: rules for the buckets of any plan, webhooks that fail, and a checker.

It requires an event for each acknowledged change, none for a refused one, and that nothing stays queued.
"""
