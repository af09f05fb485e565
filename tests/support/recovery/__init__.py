"""Helpers for tests of lost, damaged and full disks."""
