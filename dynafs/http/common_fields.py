"""Header fields that all responses have."""

from collections.abc import Mapping

from dynafs.api.headers import REQUEST_ID

#: Unless a response says otherwise, no page of another site may embed it, and no browser guesses its type.
COMMON_HEADERS = {
    "Server": "dynafs",
    "X-Content-Type-Options": "nosniff",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Content-Security-Policy": "default-src 'none'; frame-ancestors 'none'",
}


def completed(fields: Mapping[str, str], request_id: str) -> dict[str, str]:
    """Return the header fields of a response of the native API with those that all of them have."""
    return {**COMMON_HEADERS, **fields, REQUEST_ID: request_id}
