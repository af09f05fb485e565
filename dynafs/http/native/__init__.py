"""The native API, `/v1/...`: files, buckets, chunks, the ring, jobs and nodes as JSON and plain bytes.

One table lists all routes (`route_table`). Matching and authorization (`router`) and the OpenAPI document (`openapi`)
are computed from it, so they cannot disagree.

Each module carries out the operations of one resource: it reads parameters and headers, calls the coordinator or
operations, and returns a response. What other APIs need as well (parameters, bodies, responses, errors, access) is in
the package above this one.
"""
