"""Stores the contents of a copy: it shares the chunks of its source if their key can stay, and streams them if not."""

from contextlib import aclosing
from functools import partial

from dynafs.contents.assembly import AssemblyServices
from dynafs.contents.chunker import BodyInfo, EncryptionPlan, UploadPlan
from dynafs.contents.file_keys import Encryption, FileKeys, customer_file_key
from dynafs.contents.moves import share_contents
from dynafs.contents.publish import WriteTarget
from dynafs.contents.upload import Uploader
from dynafs.coordinator.forwarding import Receipt
from dynafs.errors import PreconditionFailed
from dynafs.files import Version
from dynafs.files.file_key import FileKey
from dynafs.files.version import CHECKSUM_FIELDS, CHECKSUM_TYPE_FIELD, PART_CHECKSUMS_FIELD, PARTS_FIELD
from dynafs.gateway.requests import CopySource


class Copier:
    """Copies between plain, SSE-S3 and SSE-C files."""

    def __init__(self, services: AssemblyServices, uploader: Uploader, keys: FileKeys) -> None:
        self._services = services
        self._uploader = uploader
        self._keys = keys

    async def store(
        self, source: CopySource, asked: Encryption | None, chunk_size_bytes: int, version: Version, target: WriteTarget
    ) -> Receipt:
        """Commit a copy. version: of the source, with the attributes of the copy. chunk_size_bytes: of the target's
        bucket. Raises like `FileKeys`, `Assembly.commit` and `Uploader.upload`."""
        services = self._services
        envelope = version.envelope
        is_locked = envelope is not None and envelope.has_customer_key and source.customer_key is None
        if asked is None and (is_locked or source.keeps_encryption or target.is_renamed):
            if envelope is not None and envelope.has_customer_key and source.name.bucket != target.name.bucket:
                await self._keys.blocked.check_customer_key(target.name.bucket)
            return await share_contents(services, source.name, version, target)
        wanted = await self._keys.chosen(target.name.bucket, asked)
        customer_key = customer_file_key(envelope, source.customer_key)
        # An SSE-S3 source stays encrypted, also where nothing asks for that.
        has_same_key = envelope is not None and source.customer_key == (wanted and wanted.customer_key)
        if has_same_key or (envelope is None and wanted is None):
            self._keys.keyring.check_not_given_up(envelope)
            shared = version if customer_key is None else customer_key.concealed(version, services.clock.random_bytes)
            return await share_contents(services, source.name, shared, target)
        old_key = self._keys.of(envelope, source.customer_key)
        new_key = await self._keys.new(wanted)
        if source.name == target.name and target.policy.is_available and not target.keeps_both:
            target = target._replace(recheck=partial(self._check_unchanged, version, target))
        plan = _plan(target, chunk_size_bytes, version if old_key is None else old_key.revealed(version), new_key)
        async with aclosing(services.files.stream(source.name, version, 0, version.size_bytes, old_key)) as pieces:
            return await self._uploader.upload(plan, pieces)

    async def _check_unchanged(self, version: Version, target: WriteTarget) -> None:
        """Where the last writer wins, no condition keeps a long copy onto itself from undoing the writes meanwhile.
        Raises PreconditionFailed, NotFound."""
        if target.recheck is not None:
            await target.recheck()
        if (newest := await self._services.files.newest(target.name, target.policy)).upload_id != version.upload_id:
            raise PreconditionFailed("version", newest.etag)


def _plan(target: WriteTarget, chunk_size_bytes: int, version: Version, key: FileKey | None) -> UploadPlan:
    """Return the plan for storing the contents of a version under another key, or without one."""
    body = BodyInfo(version.size_bytes, version.content_type, version.metadata)
    if version.envelope is None and key is not None and not key.envelope.has_customer_key:
        # A move recognises its copy by the ETag, which for the native API depends on the size of the chunks.
        kept_bytes = chunk_size_bytes if version.manifest is None else version.manifest.chunk_size_bytes
        return UploadPlan(target, kept_bytes, body, EncryptionPlan(key, etag=version.etag))
    # With a customer's key on either side, the copy gets the ETag of a single part.
    is_composite = version.metadata.get(CHECKSUM_TYPE_FIELD) == "COMPOSITE"
    outdated = {PARTS_FIELD, PART_CHECKSUMS_FIELD, *(CHECKSUM_FIELDS if is_composite else ())}
    metadata = {name: value for name, value in version.metadata.items() if name not in outdated}
    body = body._replace(metadata=metadata, has_md5_etag=True)
    return UploadPlan(target, chunk_size_bytes, body, None if key is None else EncryptionPlan(key))
