"""dynafs as people deploy and use it, beside other stores: TLS, encrypted peers, and real clients."""
