"""Staging, planning and committing changes of the ring, and reports on the ring and its capacity."""
