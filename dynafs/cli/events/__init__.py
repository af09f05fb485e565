"""`dynafs watch`, `dynafs notify` and `dynafs target`."""
