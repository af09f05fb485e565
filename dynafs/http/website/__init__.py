"""Buckets as websites, on a listener of their own.

`hosts` finds the bucket of a host name, `files.website` decides about redirects, `reader` reads files as an anonymous
client, and `server` puts these steps in order. Credentials, cookies, X-Forwarded-Host and the query select nothing.
"""
