"""What each node reports about itself, and the survey that collects it."""
