"""Operations on tags. To change those of a file makes a new version of the same contents, which do not move."""

from aiohttp import web

from dynafs.errors import OutcomeUnknown, PreconditionFailed
from dynafs.files.tags import BUCKET_TAGS_MAX, FILE_TAGS_MAX, SETTING, decoded_tags
from dynafs.gateway import Attributes
from dynafs.http.plain.ready import ReadyResponse
from dynafs.http.s3.call import S3Call, check_version_id, xml_response
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.subresources.tags import tag_set, tags_in, tags_of
from dynafs.services import Services


class TaggingOperations:
    """Shows, replaces and removes the tags of files and buckets."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show(self, call: S3Call) -> web.StreamResponse:
        """Show the tags of a file."""
        check_version_id(call)
        version = await self._services.gateway.newest(call.name)
        return xml_response("Tagging", tag_set(tags_of(version)))

    async def replace(self, call: S3Call) -> web.StreamResponse:
        """Replace the tags of a file."""
        await self._store(call, tags_in(await call.document(self._services, "Tagging"), FILE_TAGS_MAX))
        return web.Response()

    async def remove(self, call: S3Call) -> web.StreamResponse:
        """Remove the tags of a file."""
        await self._store(call, "")
        return ReadyResponse(204, {})

    async def _store(self, call: S3Call, tags: str) -> None:
        """Store tags with the contents that the file has, whatever other clients store meanwhile. In a
        last-writer-wins bucket, the later of two changes wins. Raises S3Error."""
        check_version_id(call)
        try:
            await self._services.gateway.amend(call.name, Attributes(tags=tags, keeps_date=True))
        except (PreconditionFailed, OutcomeUnknown):
            raise S3Error("OperationAborted", "other clients write this file; try again") from None

    async def show_of_bucket(self, call: S3Call) -> web.StreamResponse:
        """Show the tags of a bucket."""
        tags = decoded_tags((await self._services.bucket_settings.read(call.bucket)).get(SETTING, ""))
        if not tags:
            raise S3Error("NoSuchTagSet", "The TagSet does not exist")
        return xml_response("Tagging", tag_set(tags))

    async def replace_of_bucket(self, call: S3Call) -> web.StreamResponse:
        """Replace the tags of a bucket."""
        tags = tags_in(await call.document(self._services, "Tagging"), BUCKET_TAGS_MAX)
        await self._services.bucket_settings.change(call.bucket, SETTING, tags)
        return ReadyResponse(204, {})

    async def remove_of_bucket(self, call: S3Call) -> web.StreamResponse:
        """Remove the tags of a bucket."""
        await self._services.bucket_settings.change(call.bucket, SETTING, "")
        return ReadyResponse(204, {})
