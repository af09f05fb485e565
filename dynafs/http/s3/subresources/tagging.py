"""Operations on tags. Changing those of a file keeps its version id, its ETag and its date."""

from aiohttp import web

from dynafs.core.files.tags import BUCKET_TAGS_MAX, FILE_TAGS_MAX, SETTING, decoded_tags, tags_of
from dynafs.http.pipeline.ready import ReadyResponse
from dynafs.http.s3.call import S3Call, xml_response
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.subresources.tags import tag_set, tags_in
from dynafs.http.s3.versions import changed_in_place, refusing_current_marker, version_field
from dynafs.http.shared.tags import remove_tags, replace_tags, tagged_version
from dynafs.services import Services


class TaggingOperations:
    """Shows, replaces and removes the tags of files and buckets."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show(self, call: S3Call) -> web.StreamResponse:
        """Show the tags of a file."""
        with refusing_current_marker():
            version = await tagged_version(call.access, call.name, call.version_id)
        fields = await version_field(self._services, call.bucket, version.s3_id)
        return xml_response("Tagging", tag_set(tags_of(version)), headers=fields)

    async def replace(self, call: S3Call) -> web.StreamResponse:
        """Replace the tags of a file."""
        tags = tags_in(await call.document(self._services, "Tagging"), FILE_TAGS_MAX)
        change = replace_tags(call.access, call.name, call.version_id, tags)
        return web.Response(headers=await changed_in_place(self._services, call.bucket, change))

    async def remove(self, call: S3Call) -> web.StreamResponse:
        """Remove the tags of a file."""
        change = remove_tags(call.access, call.name, call.version_id)
        return ReadyResponse(204, await changed_in_place(self._services, call.bucket, change))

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
