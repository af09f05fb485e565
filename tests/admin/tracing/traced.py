"""Traced requests, for more and odder ones than a test could send."""

from datetime import UTC, datetime

from dynafs.api.operating.trace import TracedRequest


def traced(**fields):
    usual = {"node": "n2", "request": "r", "api": "s3", "address": "10.0.0.1", "operation": "GetObject"}
    usual |= {"method": "GET", "target": "/", "status": 200, "received_bytes": 0, "sent_bytes": 10, "duration_ms": 5}
    return TracedRequest(time=datetime.now(UTC), **usual | fields)
