"""Versioning, which cannot be enabled. That it is suspended is stored, because Terraform waits to read it back."""

import msgspec
from aiohttp import web

from dynafs.http.s3.call import S3Call, xml_response
from dynafs.http.s3.errors import S3Error
from dynafs.services import Services

#: The bucket's setting with the elements of its VersioningConfiguration.
SETTING = "versioning"


class VersioningOperations:
    """Shows and replaces the versioning state of buckets."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show(self, call: S3Call) -> web.StreamResponse:
        """Show whether versioning is suspended or was never configured."""
        stored = (await self._services.bucket_settings.read(call.bucket)).get(SETTING, "{}")
        return xml_response("VersioningConfiguration", msgspec.json.decode(stored))

    async def replace(self, call: S3Call) -> web.StreamResponse:
        """Accept that versioning stays off."""
        await self._services.buckets.find(call.bucket)
        wanted = await call.document(self._services, "VersioningConfiguration")
        status, mfa_delete = wanted.get("Status"), wanted.get("MfaDelete") or wanted.get("MFADelete")
        if mfa_delete == "Enabled":
            raise S3Error("NotImplemented", "MFA delete is not supported; give clients keys without the right to write")
        if status == "Enabled":
            raise S3Error("NotImplemented", "versioning is not supported; copy files before you replace them")
        if status not in (None, "Suspended"):
            raise S3Error("MalformedXML", "the Status of versioning is Enabled or Suspended")
        if status:
            stored = msgspec.json.encode({"Status": status, "MfaDelete": "Disabled" if mfa_delete else None})
            await self._services.bucket_settings.change(call.bucket, SETTING, stored.decode())
        return web.Response()
