"""What operators look up in a running cluster: settings, recent log events, and the sizes of buckets.

Problem: behind a load balancer, an operator has neither a shell on the nodes nor a choice of the one that answers.

Rule: any node asks the others, and names those that do not answer. Each node removes secrets from its own report, so
none crosses the network. Nothing is stored, and nothing runs until somebody asks.

Alternatives: reading the log itself would reach further back, but a node only writes it to a stream. Exporting each
node's share of a bucket would need no peer, but the sum would drop with every node that is down.

Tested with real processes in `tests/admin/inspection`.
"""
