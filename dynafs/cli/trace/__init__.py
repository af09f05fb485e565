"""`dynafs trace`: its options, its lines, and the tables of `--top`."""
