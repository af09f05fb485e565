"""Helpers for tests of the tools and the manual."""
