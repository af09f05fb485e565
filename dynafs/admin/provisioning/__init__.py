"""Provisioning: makes buckets and access keys match a spec, and exports them as one.

Problem: a spec touches many records, and no transaction spans them.

Rule: read the current state, plan and validate every step, and only then write. Each step sets a value, so after an
interruption the same spec finishes the job. What a spec omits is kept unless it is pruned.

Alternatives: the command could call the routes for single settings, but it would need its own copy of their rules to
validate first, and could not tell whether a secret has changed.

Tested by round trips between clusters with different numbers of copies.
"""
