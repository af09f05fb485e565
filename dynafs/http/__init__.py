"""HTTP: files, metadata, chunks, listings, health. The only place where errors become status codes.

Problem: serve files of any name and size with constant memory, reject malformed and unauthorised requests before they
cost anything, and add little to the cost of small requests.

Rule: aiohttp's low-level server hands each request to one `Router`. It finds the route in one table
(`native.route_table`) by the raw path, because names may contain "..", "%2F" or spaces and must not be normalised. It
checks rights, parses parameters and JSON bodies, and calls the handler, which calls services and returns a response.
Bodies stream both ways; a download that cannot be finished cuts the connection, so a short body is never taken for a
whole one. Small requests, which are most requests of many clients, have a faster parser: see `fast_path`.

S3 clients have a listener of their own, with the same limits, log and access keys: see `s3`.
The requests of all listeners and of both parsers pass one pipeline: see `pipeline`.
Metrics, logs and traces all get the same record of a request: see `recording`.

A connection costs little until it has a request, and the number of connections, their headers and their descriptors are
bounded (`docs/reference/limits.md`).

Alternatives: aiohttp's Application normalises paths and costs a third of a small request's time in routing and
middlewares.

Tested against real nodes over loopback with aiohttp's client, curl, and raw sockets for what no client would send.
"""

from dynafs.http.connections.descriptors import take_descriptors, warn_of_descriptor_limit
from dynafs.http.server import HttpServer

__all__ = ["HttpServer", "take_descriptors", "warn_of_descriptor_limit"]
