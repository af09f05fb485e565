"""`tools/dev stress dead-disk`: clusters that lose a disk, and get no help."""
