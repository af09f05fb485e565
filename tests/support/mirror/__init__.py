"""Helpers for tests of `dynafs mirror`."""
