"""Helpers for tests of the S3 API."""
