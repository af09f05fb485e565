"""Draining and restarting nodes without errors for clients, and confirming their clocks."""
