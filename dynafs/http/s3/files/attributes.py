"""Describes a file in XML: its size, its ETag, its checksum, and its parts a page at a time."""

from collections.abc import Mapping

from aiohttp import web

from dynafs.core.access import Action
from dynafs.core.files import Version
from dynafs.http.responses import http_date
from dynafs.http.s3.call import S3Call, checksums_of, element_of, number_in, xml_response
from dynafs.http.s3.documents import Content
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.etags import shown_etag
from dynafs.http.s3.files.parts import is_multipart, part_checksum, parts_of
from dynafs.http.s3.versions import action_on, version_field
from dynafs.objects.multipart.upload_sessions import PARTS_MAX
from dynafs.services import Services

PARTS_SHOWN_MAX = 1000


class AttributeOperations:
    """Describes files."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def attributes(self, call: S3Call) -> web.StreamResponse:
        """Show those attributes of a file that the client names."""
        action = Action.GET_FILE_ATTRIBUTES if call.version_id is None else Action.GET_VERSION_METADATA
        await call.access.refuse_denied(action, call.name)  # an Allow of the read is enough, as for HEAD
        version = await self._services.gateway.newest(call.name, call.version_id)
        await call.access.confirm(action_on(Action.GET_FILE, call.version_id), call.name, version)
        version = self._services.gateway.with_customer_key(version, call.customer_key)
        checksum = {element_of(field): value for field, value in checksums_of(version).items()}
        found: dict[str, Content] = {
            "ETag": shown_etag(version).strip('"'),
            "Checksum": checksum or None,
            "ObjectParts": _parts(call, version),
            "StorageClass": "STANDARD",
            "ObjectSize": version.size_bytes,
        }
        wanted = {one.strip() for one in call.headers.get("X-Amz-Object-Attributes", "").split(",")}
        if not wanted <= found.keys():
            raise S3Error("InvalidArgument", f"X-Amz-Object-Attributes: name some of {', '.join(found)}")
        shown = {name: value for name, value in found.items() if name in wanted}
        fields = await version_field(self._services, call.bucket, version.s3_id)
        fields["Last-Modified"] = http_date(version.modified_ms // 1000)
        return xml_response("GetObjectAttributesResponse", shown, headers=fields)


def _parts(call: S3Call, version: Version) -> Mapping[str, Content] | None:
    """Return a page of the parts of a file, None if it was not sent in parts."""
    if not is_multipart(version):
        return None
    most = number_in(call.headers, "X-Amz-Max-Parts", PARTS_SHOWN_MAX, PARTS_SHOWN_MAX)
    after = number_in(call.headers, "X-Amz-Part-Number-Marker", 0, PARTS_MAX)
    parts = parts_of(version)
    if parts is None:
        return {"PartsCount": version.etag.partition("-")[2]}
    shown = parts[after : after + most]
    return {
        "PartsCount": len(parts),
        "PartNumberMarker": after,
        "NextPartNumberMarker": after + len(shown),
        "MaxParts": most,
        "IsTruncated": after + len(shown) < len(parts),
        "Part": [
            {
                "PartNumber": one.number,
                "Size": one.size_bytes,
                **{element_of(field): value for field, value in part_checksum(version, one).items()},
            }
            for one in shown
        ],
    }
