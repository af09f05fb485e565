"""Helpers for tests of deletes and edits, as tables of actions."""
