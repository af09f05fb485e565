"""The headers of server-side encryption: what a request asks for, and what its response reports.

No error quotes one of their values: a client may have put its key into the wrong header.
"""

from base64 import b64decode, b64encode
from collections.abc import Mapping
from hashlib import md5

from dynafs.config import HttpSettings, S3Settings
from dynafs.core.files.envelope import KEY_SIZE_BYTES, Envelope
from dynafs.errors import NotSupported
from dynafs.http.access.proxies import is_confidential
from dynafs.http.headers.fields import Headers
from dynafs.http.pipeline.request import Request
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.header_names import CUSTOMER, ENCRYPTION, KeyHeaders
from dynafs.objects.gateway import SSE_S3, Encryption
from dynafs.services import Services

AES256 = "AES256"
ENCRYPTED = {ENCRYPTION.title(): AES256}


def customer_key_in(
    headers: Headers, request: Request, settings: HttpSettings, names: KeyHeaders = CUSTOMER
) -> bytes | None:
    """Return the key of SSE-C in the headers or form fields of a request, None if it has none. Raises S3Error."""
    missing = [name for name in names if name not in headers]
    if len(missing) == len(names):
        return None
    if not is_confidential(settings, request.client.address, request.headers):
        raise S3Error(
            "InvalidArgument",
            "a customer key (SSE-C) needs HTTPS, to the node or to a proxy in http.trusted_proxies that sends "
            "X-Forwarded-Proto",
        )
    if missing:
        raise S3Error("InvalidArgument", f"a request with a customer key (SSE-C) needs {missing[0]}")
    if names is CUSTOMER and ENCRYPTION in headers:
        raise S3Error("InvalidArgument", f"send either a customer key (SSE-C) or {ENCRYPTION}, not both")
    if headers[names.algorithm] != AES256:
        raise S3Error("InvalidEncryptionAlgorithmError", f"{names.algorithm} must be {AES256}")
    try:
        key = b64decode(headers[names.key], validate=True)
    except ValueError:
        key = b""
    if len(key) != KEY_SIZE_BYTES:
        raise S3Error("InvalidArgument", f"{names.key} must be {KEY_SIZE_BYTES} bytes in base64")
    if headers[names.md5] != _md5_of(key):
        raise S3Error("InvalidArgument", f"{names.md5} must be the MD5 of the key, in base64")
    return key


async def asked_encryption(
    services: Services, bucket: str, headers: Headers, customer_key: bytes | None
) -> Encryption | None:
    """Return how a client wants a new file encrypted, None for the bucket's default. Raises NotSupported."""
    if customer_key is not None:
        return Encryption(customer_key)
    if ENCRYPTION not in headers:
        return None
    if headers[ENCRYPTION] != AES256:
        raise NotSupported(f"{ENCRYPTION} must be {AES256}; KMS is not supported", field=ENCRYPTION)
    return await store_encryption(services, bucket)


async def store_encryption(services: Services, bucket: str) -> Encryption | None:
    """Return what AES256 stands for: None if it is left to the disks. Raises NotSupported if nothing encrypts."""
    keyring = services.keyring
    if not keyring.is_on and keyring.may_be_on:
        await keyring.is_default(bucket)  # its read tells a node that has missed the switch
    if keyring.is_on:
        return SSE_S3
    if services.settings.s3.has_encrypted_disks:
        return None
    raise NotSupported(
        "encryption is off; run `dynafs encryption on`, or encrypt the disks and set s3.has_encrypted_disks",
        field=ENCRYPTION,
    )


def encryption_fields(
    settings: S3Settings, envelope: Envelope | None = None, customer_key: bytes | None = None
) -> Mapping[str, str]:
    """Return the response headers that report how an object or an upload is encrypted.

    customer_key: the SSE-C key that came with the request, if any.
    """
    if customer_key is not None:
        return {CUSTOMER.algorithm: AES256, CUSTOMER.md5: _md5_of(customer_key)}
    if envelope is not None and envelope.has_customer_key:
        return {CUSTOMER.algorithm: AES256}
    return ENCRYPTED if envelope is not None or settings.has_encrypted_disks else {}


def _md5_of(key: bytes) -> str:
    return b64encode(md5(key, usedforsecurity=False).digest()).decode()
