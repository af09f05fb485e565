"""Stores the contents of a copied object, either by sharing the source's chunks or by rewriting them.

An object is unencrypted, encrypted under a key of the cluster (SSE-S3), or encrypted under a customer key that the
client sends with each request (SSE-C). An encrypted version has an envelope, which holds its wrapped data key.

If the copy keeps the source's encryption, it refers to the same chunks. Otherwise the contents are read, decrypted, and
uploaded again with the new encryption.
"""

from contextlib import aclosing
from functools import partial

from dynafs.cluster.coordinator.forwarding import Receipt
from dynafs.core.files import Version
from dynafs.core.files.file_key import FileKey
from dynafs.core.files.version import CHECKSUM_FIELDS, CHECKSUM_TYPE_FIELD, PART_CHECKSUMS_FIELD, PARTS_FIELD
from dynafs.errors import PreconditionFailed
from dynafs.objects.contents.assembly import AssemblyServices
from dynafs.objects.contents.chunker import BodyInfo, EncryptionPlan, UploadPlan
from dynafs.objects.contents.file_keys import Encryption, FileKeys, customer_file_key
from dynafs.objects.contents.moves import share_contents
from dynafs.objects.contents.publish import WriteTarget
from dynafs.objects.contents.upload import Uploader
from dynafs.objects.gateway.requests import CopySource


class Copier:
    """Copies between plain, SSE-S3 and SSE-C files."""

    def __init__(self, services: AssemblyServices, uploader: Uploader, keys: FileKeys) -> None:
        self._services = services
        self._uploader = uploader
        self._keys = keys

    async def store(
        self, source: CopySource, asked: Encryption | None, chunk_size_bytes: int, version: Version, target: WriteTarget
    ) -> Receipt:
        """Store and commit a copy.

        asked: the encryption that the request asks for, None if it names none.
        chunk_size_bytes: the chunk size of the destination bucket.
        version: the source's version, with the attributes that the copy is to have.
        target: where and how to commit the copy.

        Raises the errors of `FileKeys`, `Assembly.commit` and `Uploader.upload`.
        """
        services = self._services
        envelope = version.envelope
        is_sse_c = envelope is not None and envelope.has_customer_key
        cannot_decrypt = is_sse_c and source.customer_key is None
        ignores_bucket_default = cannot_decrypt or source.keeps_encryption or target.is_renamed
        if asked is None and ignores_bucket_default:
            if is_sse_c and source.name.bucket != target.name.bucket:
                # The destination bucket may forbid SSE-C.
                await self._keys.blocked.check_customer_key(target.name.bucket)
            return await share_contents(services, source.name, version, target)

        encryption = await self._keys.chosen(target.name.bucket, asked)
        sse_c_key = customer_file_key(envelope, source.customer_key)  # raises unless the client sent the right key
        if not _can_share_chunks(source, version, encryption):
            return await self._rewrite(source, encryption, chunk_size_bytes, version, target)

        self._keys.keyring.check_not_given_up(envelope)
        if sse_c_key is not None:
            # The checksums of an SSE-C object are stored encrypted.
            version = sse_c_key.concealed(version, services.clock.random_bytes)
        return await share_contents(services, source.name, version, target)

    async def _rewrite(
        self,
        source: CopySource,
        encryption: Encryption | None,
        chunk_size_bytes: int,
        version: Version,
        target: WriteTarget,
    ) -> Receipt:
        """Stream the source into a new upload, which is unencrypted if `encryption` is None."""
        old_key = self._keys.of(version.envelope, source.customer_key)
        new_key = await self._keys.new(encryption)
        last_writer_wins = target.policy.is_available and not target.keeps_both
        if source.name == target.name and last_writer_wins:
            target = target._replace(recheck=partial(self._check_unchanged, version, target))
        with_plain_checksums = version if old_key is None else old_key.revealed(version)
        plan = _upload_plan(target, chunk_size_bytes, with_plain_checksums, new_key)
        contents = self._services.files.stream(source.name, version, 0, version.size_bytes, old_key)
        async with aclosing(contents) as pieces:
            return await self._uploader.upload(plan, pieces)

    async def _check_unchanged(self, version: Version, target: WriteTarget) -> None:
        """Raise PreconditionFailed or NotFound if an object was replaced or deleted during a copy onto itself.

        This runs just before the commit. In a last-writer-wins bucket, no precondition keeps a long copy from undoing
        the writes that were made meanwhile.
        """
        if target.recheck is not None:
            await target.recheck()
        newest = await self._services.files.newest(target.name, target.policy)
        if newest.upload_id != version.upload_id:
            raise PreconditionFailed("version", newest.etag)


def _can_share_chunks(source: CopySource, version: Version, encryption: Encryption | None) -> bool:
    """Return whether the source's chunks can serve a copy with this encryption as they are."""
    if version.envelope is None:
        return encryption is None
    new_customer_key = None if encryption is None else encryption.customer_key
    # An SSE-S3 source has no customer key, so it stays encrypted even if nothing asks for encryption.
    return source.customer_key == new_customer_key


def _upload_plan(target: WriteTarget, chunk_size_bytes: int, version: Version, key: FileKey | None) -> UploadPlan:
    """Return the plan for storing the contents of a version under another key, or without one."""
    body = BodyInfo(version.size_bytes, version.content_type, version.metadata)
    if version.envelope is None and key is not None and not key.envelope.has_customer_key:  # unencrypted to SSE-S3
        # A move recognises its copy by the ETag. That of the native API depends on the chunk size, so both are kept.
        source_chunk_bytes = chunk_size_bytes if version.manifest is None else version.manifest.chunk_size_bytes
        return UploadPlan(target, source_chunk_bytes, body, EncryptionPlan(key, etag=version.etag))
    # With SSE-C on either side, the copy becomes a single-part object, so the metadata about parts is dropped.
    outdated = {PARTS_FIELD, PART_CHECKSUMS_FIELD}
    if version.metadata.get(CHECKSUM_TYPE_FIELD) == "COMPOSITE":
        outdated.update(CHECKSUM_FIELDS)
    metadata = {name: value for name, value in version.metadata.items() if name not in outdated}
    body = body._replace(metadata=metadata, has_md5_etag=True)
    return UploadPlan(target, chunk_size_bytes, body, None if key is None else EncryptionPlan(key))
