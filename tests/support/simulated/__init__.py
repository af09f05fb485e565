"""Helpers for tests of simulated nodes in virtual time."""
