"""The mirror as an S3 client: requests, listings, attributes and contents. Nothing here decides what to copy."""
