"""Who learns that a file has changed?"""
