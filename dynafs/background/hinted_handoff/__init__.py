"""Hinted handoff: the writes that a node has missed are delivered when it is up again."""
