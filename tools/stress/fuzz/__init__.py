"""Fuzzing: invalid and unusual input for every port of a node."""
