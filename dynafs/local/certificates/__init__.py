"""TLS certificates for clusters without a certificate authority.

Problem: clients must trust every node, including those that join later, and certificates expire.

Rule: a cluster has one private authority. A node that joins receives its key along with the cluster secret, so each
node issues and renews its own certificate, and no node is special.

Alternatives: a key that stays on the first node is lost with it. One that is derived from the cluster secret would
change with the secret, and lock out all clients.
"""
