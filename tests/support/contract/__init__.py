"""Helpers for tests of what all APIs have in common."""
