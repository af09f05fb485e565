"""Fast-path requests: small files, read or written, short ranges of large ones, and S3's deletes and listings.

They are most requests of many clients, and aiohttp's parser and objects cost more than the work itself. So a connection
recognises them by their bytes (`reads`, `writes`), and answers in one write. This package only parses and moves bytes.
Its requests pass the same pipeline (`http.pipeline`) as all others, and continue on the general path if they turn out
to need aiohttp (`request`).
"""
