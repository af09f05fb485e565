"""`dynafs apply` and `dynafs export`, and the TOML file that they share."""
