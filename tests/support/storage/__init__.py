"""Helpers for tests of one node's store and its disks."""
