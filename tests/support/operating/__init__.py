"""Helpers for tests of what an operator does to a running cluster."""
