"""Recognizes failures of an endpoint that no retry heals, and says what does."""

import re
import socket
import ssl

from botocore.exceptions import ConnectionClosedError, SSLError
from yarl import URL

STS_ADVICE = (
    "a profile's endpoint_url also receives its requests for a role; "
    "give s3 and sts an endpoint_url each, in a [services NAME] section"
)
_OTHER_REGION = "; the bucket is in another region: name the buckets one by one, with a profile for each region"
#: {error code: advice} for what concerns only one bucket.
HINTS = dict.fromkeys(("PermanentRedirect", "IllegalLocationConstraintException"), _OTHER_REGION)
_KEY_ADVICE = "check aws_access_key_id and aws_secret_access_key of the profile"
_CODES = {
    "InvalidAccessKeyId": _KEY_ADVICE,
    "SignatureDoesNotMatch": _KEY_ADVICE,
    "InvalidToken": "check aws_session_token of the profile",
    "ExpiredToken": "renew the credentials of the profile",
    "RequestTimeTooSkewed": "set the clock of this machine, or that of the store",
}
#: {what OpenSSL says: the advice}; the first match counts.
_TLS = {
    "mismatch|doesn't match": "the certificate is for another host; address the store by a name that it lists",
    "has expired|not yet valid": "the certificate is not valid at this time; renew it, or set this machine's clock",
    "CERTIFICATE_VERIFY_FAILED": (
        "the certificate is not trusted; set ca_bundle in the profile, or AWS_CA_BUNDLE, to the certificate of its "
        "authority, which for a dynafs cluster is ca.pem"
    ),
    r"\[Errno (2|13|21)\]|NO_CERTIFICATE_OR_CRL_FOUND|PEM lib": "ca_bundle cannot be read; it must name a PEM file",
    "WRONG_VERSION_NUMBER|RECORD_LAYER_FAILURE|record layer failure|PACKET_LENGTH_TOO_LONG": (
        "this port does not speak TLS; use http://, or the store's port for HTTPS"
    ),
}
_USE_TLS = "this port speaks TLS; use https://"
_HANDSHAKE_TIMEOUT_S = 3


def advice_for_connection(url: str, error: Exception) -> str:
    """Return the advice for a request without a response; empty if a retry may help."""
    if isinstance(error, SSLError):
        reason = str(error.kwargs["error"])
        return next((f"{advice} ({reason[:200]})" for said, advice in _TLS.items() if re.search(said, reason)), "")
    return _USE_TLS if isinstance(error, ConnectionClosedError) and _needs_tls(url) else ""


def advice_for_response(url: str, status: int, code: str, message: str) -> str:
    """Return the advice for the error of a first request; empty if it may concern only its bucket, or pass."""
    if code in _CODES:
        return _CODES[code]
    if status == 403:  # some stores have no code of their own for a wrong key
        return _KEY_ADVICE if re.search("no such key|invalid signature", message, re.IGNORECASE) else ""
    if status >= 500 or status in (405, 408, 429):
        return ""
    # Without an error document, the code is the status.
    if code.isdecimal() or not code or (status != 404 and re.search(r"\bport\b|https://", message)):
        return advice_for_other_service(url)
    return ""


def advice_for_other_service(url: str) -> str:
    """Return the advice for a response that no S3 API gives."""
    return _USE_TLS if _needs_tls(url) else "no S3 API answers here; use the store's S3 port"


def _needs_tls(url: str) -> bool:
    """Return whether the port of an http:// endpoint answers a handshake. Nothing is sent, so nothing is verified."""
    address = URL(url)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if address.scheme != "http":
        return False
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    try:
        with (
            socket.create_connection((address.host, address.port or 80), _HANDSHAKE_TIMEOUT_S) as plain,
            context.wrap_socket(plain, server_hostname=address.host),
        ):
            return True
    except OSError:
        return False
