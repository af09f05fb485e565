"""Header fields that all responses have."""

#: Unless a response says otherwise, no page of another site may embed it, and no browser guesses its type.
COMMON_HEADERS = {
    "Server": "dynafs",
    "X-Content-Type-Options": "nosniff",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Content-Security-Policy": "default-src 'none'; frame-ancestors 'none'",
}
