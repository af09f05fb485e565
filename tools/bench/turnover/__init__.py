"""`tools/dev bench turnover`: whether expiring and freeing keep pace with writing."""
