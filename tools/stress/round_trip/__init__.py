"""Backups to MinIO and Garage and their restores, in both directions."""
