"""Default encryption of buckets. All of them report AES256 if the operator has declared the disks encrypted."""

from aiohttp import web

from dynafs.http.s3.call import S3Call, xml_response
from dynafs.http.s3.documents import Element
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.sse import store_encryption
from dynafs.services import Services

_ROOT, _DEFAULT = "ServerSideEncryptionConfiguration", "ApplyServerSideEncryptionByDefault"


class EncryptionOperations:
    """Shows and sets the encryption of buckets."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show(self, call: S3Call) -> web.StreamResponse:
        """Show the encryption that new files get."""
        await self._services.buckets.find(call.bucket)
        has_disks = self._services.settings.s3.has_encrypted_disks
        if not has_disks and await self._services.file_keys.chosen(call.bucket, None) is None:
            raise S3Error(f"{_ROOT}NotFoundError", "the bucket has no such configuration (encryption)")
        return xml_response(_ROOT, {"Rule": {_DEFAULT: {"SSEAlgorithm": "AES256"}, "BucketKeyEnabled": False}})

    async def replace(self, call: S3Call) -> web.StreamResponse:
        """Encrypt new files with a key of the store, unless that is left to the disks."""
        await self._services.buckets.find(call.bucket)
        encryption = await store_encryption(self._services, call.bucket)
        rules = (await call.document(self._services, _ROOT)).all("Rule")
        if len(rules) != 1:
            raise S3Error("MalformedXML", f"a {_ROOT} has one Rule")
        if not _is_plain_aes(rules[0]):
            raise S3Error("NotImplemented", "KMS, bucket keys and blocked types are not supported; use AES256 alone")
        if encryption is not None:
            await self._services.keyring.set_default(call.bucket, is_on=True)
        return web.Response()

    async def remove(self, call: S3Call) -> web.StreamResponse:
        """Remove the bucket's own default. Its files stay encrypted."""
        await self._services.buckets.find(call.bucket)
        if await self._services.file_keys.chosen(call.bucket, None) is not None:
            await self._services.keyring.set_default(call.bucket, is_on=False)
        return web.Response(status=204)


def _is_plain_aes(rule: Element) -> bool:
    given = {(one.name, child.name, child.text) for one in rule.children for child in one.children if child.text}
    return given == {(_DEFAULT, "SSEAlgorithm", "AES256")} and not rule.flag("BucketKeyEnabled")
