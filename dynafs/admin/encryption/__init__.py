"""Turning encryption at rest on, and rotating its keys."""
