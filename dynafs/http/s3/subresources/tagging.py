"""Operations on tags. Changing those of a file keeps its version id, its ETag and its date."""

from aiohttp import web

from dynafs.access import Action
from dynafs.errors import OutcomeUnknown, PreconditionFailed
from dynafs.files.history.changes import SetTags
from dynafs.files.tags import BUCKET_TAGS_MAX, FILE_TAGS_MAX, SETTING, decoded_tags
from dynafs.http.access.conditions import (
    tag_facts,
)
from dynafs.http.plain.ready import ReadyResponse
from dynafs.http.s3.call import S3Call, xml_response
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.subresources.tags import tag_set, tags_in, tags_of
from dynafs.http.s3.versions import action_on, refusing_current_marker, version_field
from dynafs.services import Services


class TaggingOperations:
    """Shows, replaces and removes the tags of files and buckets."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show(self, call: S3Call) -> web.StreamResponse:
        """Show the tags of a file."""
        with refusing_current_marker():
            version = await self._services.gateway.newest(call.name, call.version_id)
        await call.access.confirm(action_on(Action.GET_FILE_TAGS, call.version_id), call.name, version)
        fields = await version_field(self._services, call.bucket, version.version_id)
        return xml_response("Tagging", tag_set(tags_of(version)), headers=fields)

    async def replace(self, call: S3Call) -> web.StreamResponse:
        """Replace the tags of a file."""
        tags = tags_in(await call.document(self._services, "Tagging"), FILE_TAGS_MAX)
        action = action_on(Action.PUT_FILE_TAGS, call.version_id)
        await call.access.given(tag_facts(tags)).require(action, call.bucket, call.name.path)
        return web.Response(headers=await self._store(call, tags))

    async def remove(self, call: S3Call) -> web.StreamResponse:
        """Remove the tags of a file."""
        return ReadyResponse(204, await self._store(call, ""))

    async def _store(self, call: S3Call, tags: str) -> dict[str, str]:
        """Store tags with the contents that the file has, whatever other clients store meanwhile, and return the
        response headers. In a last-writer-wins bucket, the later of two changes wins. Raises S3Error."""
        try:
            with refusing_current_marker():
                version = await self._services.gateway.change(call.name, SetTags(call.version_id, tags))
        except (PreconditionFailed, OutcomeUnknown):
            raise S3Error("OperationAborted", "other clients write this file; try again") from None
        return await version_field(self._services, call.bucket, version.version_id)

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
