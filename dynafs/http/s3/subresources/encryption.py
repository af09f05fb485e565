"""Default encryption of buckets: AES256 for all of them if the operator has declared the disks encrypted, else none."""

from aiohttp import web

from dynafs.http.s3.call import S3Call, xml_response
from dynafs.http.s3.documents import Element
from dynafs.http.s3.errors import S3Error
from dynafs.services import Services

_ROOT, _DEFAULT = "ServerSideEncryptionConfiguration", "ApplyServerSideEncryptionByDefault"


class EncryptionOperations:
    """Shows and confirms the encryption of buckets."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show(self, call: S3Call) -> web.StreamResponse:
        """Show the encryption that all files have."""
        await self._services.buckets.find(call.bucket)
        if not self._services.settings.s3.has_encrypted_disks:
            raise S3Error(f"{_ROOT}NotFoundError", "the bucket has no such configuration (encryption)")
        return xml_response(_ROOT, {"Rule": {_DEFAULT: {"SSEAlgorithm": "AES256"}, "BucketKeyEnabled": False}})

    async def replace(self, call: S3Call) -> web.StreamResponse:
        """Accept only the encryption that all files have."""
        await self._services.buckets.find(call.bucket)
        if not self._services.settings.s3.has_encrypted_disks:
            raise S3Error(
                "NotImplemented",
                "encryption is not supported; encrypt the disks of the nodes, and set s3.has_encrypted_disks",
            )
        rules = (await call.document(self._services, _ROOT)).all("Rule")
        if len(rules) != 1:
            raise S3Error("MalformedXML", f"a {_ROOT} has one Rule")
        if not _is_plain_aes(rules[0]):
            raise S3Error("NotImplemented", "KMS, bucket keys and blocked types are not supported; use AES256 alone")
        return web.Response()


def _is_plain_aes(rule: Element) -> bool:
    given = {(one.name, child.name, child.text) for one in rule.children for child in one.children if child.text}
    return given == {(_DEFAULT, "SSEAlgorithm", "AES256")} and not rule.flag("BucketKeyEnabled")
