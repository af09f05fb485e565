"""Nodes that join: their tokens, and which of their keys the cluster trusts."""
