"""Checks of the files in configs/ with the real programs."""
