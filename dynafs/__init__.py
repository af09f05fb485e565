"""dynafs: a Dynamo-style, quorum-replicated object store. Start reading at ARCHITECTURE.md."""

__version__ = "1.0.0"
