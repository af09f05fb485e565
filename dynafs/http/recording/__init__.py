"""What is recorded of a request.

Rule: `exchange` ends every request, of any API and on either path, by giving one `record.RequestRecord` to
`request_log`. Metrics, the debug log, traces and the audit log are all made from it, so they cannot disagree. A record
holds only what was at hand; the client's address, the rule behind a refusal and texts without secrets (`redaction`) are
worked out when something asks for them.
"""
