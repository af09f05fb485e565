"""Links to folders: the routes that make, list and revoke them (`managing`), and those of their visitors (`visits`).

The latter are no part of the native API. They have a table and a router of their own, which no key reaches.
"""
