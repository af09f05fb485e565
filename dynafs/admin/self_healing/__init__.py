"""Self-healing: the cluster goes on without a member that stays down, and rebuilds its data on the others."""
