"""`dynafs status --probe`: does what a client does, from where the command runs, and names the step that fails.

Problem: nodes cannot see what lies between them and their clients: names, certificates, clocks and proxies.

Rule: only `steps` uses the address under test. The key, the bucket and the cleanup (`workspace`) go through the
command's own connection, so that a broken proxy cannot keep anything from being removed. A failure is explained by
comparing what was sent with what the node says that it has received (`diagnosis`).

Alternatives: botocore, which the mirror uses, is an optional dependency, and hides what it has signed. A bucket of the
cluster's own, in which every key may write, would let any key store data outside its rights.

Tested with real nginx in broken configurations.
"""
