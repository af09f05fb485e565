"""Fast-path requests: small files, read or written, short ranges of large ones, and S3's deletes and listings.

They are most requests of many clients, and aiohttp's parser and objects cost more than the work itself. So a connection
recognises them by their bytes (`reads`, `writes`), and answers in one write. Anything unusual about a
request leaves it to the general path, which is the only place where the rules stand.
"""
