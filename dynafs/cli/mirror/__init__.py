"""`dynafs mirror`: its arguments, its output and its metrics."""
