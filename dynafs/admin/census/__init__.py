"""The census of all replicas, and the search for lost objects."""
