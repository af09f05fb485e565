"""Quorums of nodes."""
