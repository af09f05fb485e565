"""Helpers for tests of the native HTTP API."""
