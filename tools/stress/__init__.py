"""`tools/dev stress`: real nodes under failures, ring changes, upgrades, real clients and hostile connections."""
