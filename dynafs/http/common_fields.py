"""Header fields that all responses have."""

from collections.abc import Mapping

from dynafs.api.headers import REQUEST_ID

#: Responses are data: no page of another site may embed them, and no browser guesses that they are something else.
COMMON_HEADERS = {
    "Server": "dynafs",
    "X-Content-Type-Options": "nosniff",
    "Cross-Origin-Resource-Policy": "same-origin",
}
DEFAULT_CONTENT_SECURITY_POLICY = "default-src 'none'; frame-ancestors 'none'"


def completed(fields: Mapping[str, str], request_id: str) -> dict[str, str]:
    """Return the header fields of a response of the native API with those that all of them have."""
    return {
        "Content-Security-Policy": DEFAULT_CONTENT_SECURITY_POLICY,
        **fields,
        **COMMON_HEADERS,
        REQUEST_ID: request_id,
    }
