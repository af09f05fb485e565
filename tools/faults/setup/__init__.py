"""`tools/dev test-setup`: from one node to three copies, by the commands of the manual."""
