"""Clients that come to the port of the other API are told the right one."""

from collections.abc import Mapping

from dynafs.api.headers import NATIVE_PORT
from dynafs.config import Settings, split_address

NATIVE_PREFIX = "/v1/"
_S3_SIGNATURES = ("X-Amz-Signature=", "AWSAccessKeyId=")
#: In the User-Agent of clients that may send no signature.
_S3_AGENTS = ("minio-go/", "Botocore/", "botocore/", "aws-cli/", "aws-sdk-")


def is_from_s3_client(headers: Mapping[str, str], query: str) -> bool:
    """Return whether a request was meant for an S3 API."""
    return (
        headers.get("Authorization", "").startswith("AWS")
        or any(field in query for field in _S3_SIGNATURES)
        or any(agent in headers.get("User-Agent", "") for agent in _S3_AGENTS)
    )


def way_to_s3(settings: Settings) -> str:
    """Return what an S3 client at the port of the native API has to do."""
    here = "this is the port of the console and the native API"
    s3 = settings.s3
    if not (listen := s3.listen or s3.shared_listen):
        return f"{here}; S3 is off on this node, set s3.listen to turn it on"
    return f"{here}; S3 clients use {s3.public_url or f'port {split_address(listen)[1]} of this node (s3.listen)'}"


def way_to_native(settings: Settings, path: str) -> dict[str, str]:
    """Return the header field for an error of the S3 API, if the path may have been meant for the native one."""
    return {NATIVE_PORT: str(split_address(settings.http.listen)[1])} if path.startswith(NATIVE_PREFIX) else {}


def way_to_console(settings: Settings, path: str, headers: Mapping[str, str]) -> str:
    """Return an addition to AccessDenied for a browser that looks for the console where MinIO has had it."""
    is_lost = (path == "/" or path.startswith("/minio/")) and "text/html" in headers.get("Accept", "")
    return f"; the console is on port {split_address(settings.http.listen)[1]} of this node" if is_lost else ""
