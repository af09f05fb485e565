"""Operations on single files: put, get, head, copy."""

import time
from collections.abc import AsyncIterator, Mapping, Sequence
from functools import partial

import msgspec
from aiohttp import web

from dynafs.access import Action
from dynafs.errors.counts import counted
from dynafs.files import FileName, Version
from dynafs.files.encoded_words import encoded
from dynafs.files.ranges import ByteRange
from dynafs.files.tags import tags_of
from dynafs.files.version import CHECKSUM_TYPE_FIELD, REDIRECT_FIELD, S3_HEADER_FIELDS, TAGS_FIELD
from dynafs.gateway import SSE_S3, UNCHANGED, Attributes, BodyInfo, CopySource, Write
from dynafs.http.access.permissions import Access
from dynafs.http.acls import acl_of_copy
from dynafs.http.connections.pace import Pace
from dynafs.http.download import Sender, single_range
from dynafs.http.fast_path.ready import ReadyResponse
from dynafs.http.fields import Headers
from dynafs.http.responses import http_date
from dynafs.http.s3 import authentication
from dynafs.http.s3.bodies import DeclaredBody
from dynafs.http.s3.call import (
    META_PREFIX,
    S3Call,
    S3Head,
    attributes_of,
    check_source,
    checksum_elements,
    checksums_of,
    content_type_of,
    iso_time,
    read_conditions_of,
    source_of,
    wants_checksum,
    write_of,
    written,
    xml_response,
)
from dynafs.http.s3.early_response import report_early
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.etags import shown_etag
from dynafs.http.s3.exact_attributes import exact_values
from dynafs.http.s3.files.copy_checksums import copied_checksum
from dynafs.http.s3.files.parts import is_multipart, part_checksum, parts_of
from dynafs.http.s3.files.write_options import put_options
from dynafs.http.s3.header_names import ENCRYPTION, KEY_HEADERS
from dynafs.http.s3.parsing import CONTROL, OVERRIDES
from dynafs.http.s3.sse import ENCRYPTED, asked_encryption, encryption_fields
from dynafs.http.s3.subresources.acl import given_acl
from dynafs.http.s3.subresources.lifecycle import expiration_of
from dynafs.http.s3.subresources.locks import given_lock, lock_fields
from dynafs.http.s3.subresources.tags import COUNT_HEADER, HEADER, given_tags
from dynafs.http.s3.subresources.website import redirect_field
from dynafs.http.s3.unsupported import check_write
from dynafs.http.s3.versions import (
    SOURCE_VERSION_HEADER,
    action_on,
    new_version_field,
    reading_copy_source,
    version_field,
)
from dynafs.multipart.upload_sessions import PARTS_MAX
from dynafs.services import Services

#: Header fields that let a client copy a file onto itself: it asks for another storage class, checksum or encryption.
_CHANGES = frozenset(
    {"x-amz-storage-class", "x-amz-checksum-algorithm", REDIRECT_FIELD.lower(), ENCRYPTION, *KEY_HEADERS}
)


class Put(msgspec.Struct, frozen=True):
    """A PutObject without its body. metadata: gets the checksum of the body."""

    write: Write
    content_type: str
    metadata: dict[str, str]
    customer_key: bytes | None


class ObjectOperations:
    """Stores, reads and copies files."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._sender = Sender(services.gateway, services.settings.http)
        self._encrypted = partial(encryption_fields, services.settings.s3)
        self._unencrypted_fields = self._encrypted()

    async def put(self, call: S3Call) -> web.StreamResponse:
        """Store the body."""
        put = await self.asked_put(call)
        body, pace = call.body(self._services, put.metadata)
        if body.size_bytes is None and "Transfer-Encoding" not in call.headers:
            raise S3Error("MissingContentLength", "You must provide the Content-Length HTTP header.")
        return ReadyResponse(200, await self.store(put, body, pace, body.pieces()))

    async def asked_put(self, call: S3Head) -> Put:
        """Return what a PutObject asks for besides its body. It changes nothing. Raises DynafsError."""
        metadata, lock, encryption = await put_options(self._services, call)
        content_type = content_type_of(call.parsed.headers)
        return Put(write_of(call, lock=lock, encryption=encryption), content_type, metadata, call.customer_key)

    async def store(
        self, put: Put, body: DeclaredBody, pace: Pace, contents: AsyncIterator[bytes] | bytes
    ) -> dict[str, str]:
        """Store a file; return the fields of the response. contents: see `FileGateway.put`."""
        services, name = self._services, put.write.name
        info = BodyInfo(body.size_bytes, put.content_type, put.metadata, body.expected, pace, has_md5_etag=True)
        version = (await written(services.gateway.put(put.write, info, contents), name)).receipt.version
        fields = new_version_field(version.version_id) | await expiration_of(services, name, version)
        encrypted = self._unencrypted_fields
        if version.envelope is not None:
            version, encrypted = self._unlocked(version, put.customer_key)
        return {"ETag": shown_etag(version), **checksums_of(version), **encrypted, **fields}

    def _unlocked(self, version: Version, customer_key: bytes | None) -> tuple[Version, Mapping[str, str]]:
        """Check the key of a request; return the version with readable checksums, and the headers of its encryption."""
        return self._services.gateway.with_customer_key(version, customer_key), self._encrypted(
            version.envelope, customer_key
        )

    async def get(self, call: S3Call) -> web.StreamResponse:
        """Send a file, or a range of it, or only its header fields."""
        name = call.name
        version, fields = await self.find(
            call.access, name, call.sender, call.parsed.query, call.version_id, call.customer_key
        )
        fields |= exact_values(call.headers, version)
        conditions, rule = read_conditions_of(call), partial(_range_to_send, call, version, fields)
        return await self._sender.respond(call.request, name, version, fields, conditions, rule, call.customer_key)

    async def find(
        self,
        access: Access,
        name: FileName,
        sender: authentication.Signer,
        query: Mapping[str, str],
        version_id: str | None = None,
        customer_key: bytes | None = None,
    ) -> tuple[Version, dict[str, str]]:
        """Return a version of a file, and the fields of a response with all of it but its length and checksum."""
        services = self._services
        version = (await services.gateway.stat(name, version_id=version_id)).files[0]
        reading = action_on(Action.GET_FILE, version_id)
        await access.confirm(reading, name, version)
        encrypted = self._unencrypted_fields
        if version.envelope is not None or customer_key is not None:
            version, encrypted = self._unlocked(version, customer_key)
        fields = self._fields(version, sender, query)
        fields |= encrypted
        if TAGS_FIELD in version.metadata and sender.caller.is_known and (tags := tags_of(version)):
            counting = action_on(Action.GET_FILE_TAGS, version_id)
            if await access.includes(reading, counting, name.bucket, name.path, file=version):
                fields[COUNT_HEADER] = str(len(tags))
        fields |= await version_field(services, name.bucket, version.version_id)
        if version.history is not None:
            fields |= lock_fields(await access.visible_lock(name, version))
        if version_id is None:  # the date would be wrong for a noncurrent version
            fields |= await expiration_of(services, name, version)
        return version, fields

    def _fields(self, version: Version, sender: authentication.Signer, query: Mapping[str, str]) -> dict[str, str]:
        fields = {
            "Content-Type": version.content_type,
            "ETag": shown_etag(version),
            "Last-Modified": http_date(min(version.modified_ms // 1000, int(time.time()))),
            "Accept-Ranges": "bytes",
            **version.fields_in(S3_HEADER_FIELDS),
        }
        for name, text in version.user_metadata.items():
            fields[META_PREFIX + name] = encoded(text)
        for name, field in OVERRIDES.items() if query else ():
            if (value := query.get(name)) is not None:
                if not sender.is_signed:
                    raise S3Error(
                        "InvalidRequest", "Request specific response headers cannot be used for anonymous GET requests."
                    )
                if CONTROL.search(value):
                    raise S3Error("InvalidArgument", f"{name}: use a printable value")
                fields[field] = value
        return fields

    async def copy(self, call: S3Call) -> web.StreamResponse:
        """Copy a file; onto itself, to change its metadata or its encryption, or to restore a version."""
        services, name, headers = self._services, call.name, call.headers
        check_write(headers)
        encryption = await asked_encryption(services, name.bucket, headers, call.customer_key)
        is_by_store = await services.file_keys.chosen(name.bucket, encryption) == SSE_S3
        if is_by_store:
            report_early(call, ENCRYPTED)
        acl = await given_acl(call.access, name, headers)
        source = await source_of(call, services)
        directive = headers.get("X-Amz-Metadata-Directive", "COPY").upper()
        if directive not in ("COPY", "REPLACE"):
            raise S3Error("InvalidArgument", "Unknown metadata directive. Use COPY or REPLACE.")
        has_new_tags = _tagging_directive(headers) == "REPLACE"
        is_in_place = source.name == name and source.version_id is None
        has_changes = directive == "REPLACE" or has_new_tags or is_by_store
        if is_in_place and not has_changes and _CHANGES.isdisjoint(map(str.lower, headers)):
            raise S3Error(
                "InvalidRequest",
                "This copy request is illegal because it is trying to copy an object to itself without changing the "
                "object's metadata, storage class, website redirect location or encryption attributes.",
            )
        lock = await given_lock(call.access, name, headers)
        write = write_of(call, headers["X-Amz-Copy-Source"], lock=lock, encryption=encryption)
        given = (attributes_of(headers) if directive == "REPLACE" else UNCHANGED)._replace(acl=acl or None)
        if has_new_tags:
            given = given._replace(tags=given_tags(headers))
        attributes = partial(self._copy_attributes, call, source, given)
        async with reading_copy_source(call.access, source):
            if is_in_place and write.condition is None:
                copying = services.gateway.amend(
                    name, attributes, lock, write.recheck, write.actor, encryption, source.customer_key
                )
            else:
                copying = services.gateway.copy(source, write, attributes)
            copied = await written(copying, name)
        version, encrypted = self._unlocked(copied.receipt.version, call.customer_key)
        fields = await version_field(services, source.name.bucket, copied.source_version_id, SOURCE_VERSION_HEADER)
        fields |= new_version_field(version.version_id) | await expiration_of(services, name, version)
        return xml_response(
            "CopyObjectResult",
            {
                "LastModified": iso_time(version.modified_ms),
                "ETag": shown_etag(version),
                **checksum_elements(version.metadata),
            },
            headers={**fields, **encrypted},
        )

    async def _copy_attributes(
        self, call: S3Call, source: CopySource, given: Attributes, version: Version
    ) -> Attributes:
        """Return the attributes of a copy of this version. Raises PreconditionFailed if it is not to be copied."""
        await check_source(call, source, version)
        if version.envelope is not None and source.customer_key is None and call.customer_key is None:
            report_early(call, ENCRYPTED)  # the copy of an SSE-S3 file stays encrypted
        given = given._replace(redirect=(await redirect_field(self._services, call.headers)).get(REDIRECT_FIELD, ""))
        if given.acl is None:
            given = given._replace(acl=await acl_of_copy(call.access, source, call.name, version))
        if given.tags is None:
            await call.access.check_copied_tags(source.name, version, call.name)
        algorithm = call.headers.get("X-Amz-Checksum-Algorithm", "").lower()
        if not algorithm:
            return given
        whole = ByteRange(0, version.size_bytes)
        checksum = await copied_checksum(call, self._services, source, version, whole, algorithm)
        return given._replace(checksum={**checksum, CHECKSUM_TYPE_FIELD: "FULL_OBJECT"})


def _tagging_directive(headers: Headers) -> str:
    """Return whether a copy has the tags of its source (COPY) or those of the request (REPLACE). Raises S3Error."""
    directive = headers.get(f"{HEADER}-Directive", "COPY").upper()
    if directive not in ("COPY", "REPLACE"):
        raise S3Error("InvalidArgument", "Unknown tagging directive. Use COPY or REPLACE.")
    return directive


def _range_to_send(
    call: S3Call, version: Version, fields: dict[str, str], selected: Sequence[ByteRange]
) -> Sequence[ByteRange]:
    """The `RangeRule` of a read. It adds the file's checksum to the fields if all bytes are sent. Raises S3Error."""
    ranges = single_range(selected)
    if "partNumber" in call.parsed.query:
        ranges = [_part_of(call, version, fields)] if version.size_bytes else ()
    if (not ranges or ranges[0] == (0, version.size_bytes)) and wants_checksum(call.headers):
        fields |= checksums_of(version) | fields
    return ranges


def _part_of(call: S3Call, version: Version, fields: dict[str, str]) -> ByteRange:
    """Return the range of the part that a read names, and add the number of parts and the part's checksum to the
    response. Raises S3Error."""
    if "Range" in call.headers:
        raise S3Error("InvalidRequest", "Cannot specify both Range header and partNumber query parameter")
    number, parts = call.number("partNumber", 0, PARTS_MAX + 1), parts_of(version)
    if parts is None:
        raise S3Error("NotImplemented", "the sizes of the parts of this object are not kept; read ranges")
    if not 1 <= number <= len(parts):
        raise S3Error("InvalidPart", f"the object has {counted(len(parts), 'part')}")
    part = parts[number - 1]
    if is_multipart(version):
        fields["X-Amz-Mp-Parts-Count"] = str(len(parts))
    if part.checksum and wants_checksum(call.headers):
        fields |= checksums_of(version) | part_checksum(version, part)
    return part.span
