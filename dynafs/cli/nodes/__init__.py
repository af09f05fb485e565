"""The commands that start nodes, `serve` and `dev`, and what they print. `dynafs.launch` does the work."""
