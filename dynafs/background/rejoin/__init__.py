"""Members that come back: a node that was out, rolled back or removed must not bring deleted data back."""
