"""Emulated hard disks."""
