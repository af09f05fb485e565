"""Helpers for tests of the `dynafs` command."""
