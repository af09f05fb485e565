"""`tools/dev stress setup`: from one node to three copies, by the commands of the manual."""
