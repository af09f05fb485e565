"""Header fields: how their values are read, and which of them responses have."""
