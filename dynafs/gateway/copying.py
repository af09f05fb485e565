"""Stores the contents of a copy: it shares the chunks of its source if their key can stay, and streams them if not."""

from contextlib import aclosing

from dynafs.contents.assembly import AssemblyServices
from dynafs.contents.chunker import BodyInfo, Sealing, UploadPlan
from dynafs.contents.file_keys import Encryption, FileKeys, customer_file_key
from dynafs.contents.moves import share_contents
from dynafs.contents.publish import Target
from dynafs.contents.upload import Uploader
from dynafs.coordinator.forwarding import Receipt
from dynafs.files import Version
from dynafs.gateway.requests import CopySource


class Copier:
    """Copies between plain, SSE-S3 and SSE-C files."""

    def __init__(self, services: AssemblyServices, uploader: Uploader, keys: FileKeys) -> None:
        self._services, self._uploader, self._keys = services, uploader, keys

    async def store(
        self, source: CopySource, asked: Encryption | None, chunk_size_bytes: int, version: Version, target: Target
    ) -> Receipt:
        """Commit a copy. version: of the source, with the attributes of the copy. chunk_size_bytes: of the target's
        bucket. Raises like `FileKeys`, `Assembly.commit` and `Uploader.upload`."""
        services, seal = self._services, version.seal
        is_locked = seal is not None and seal.has_customer_key and source.customer_key is None
        if asked is None and (is_locked or source.keeps_encryption or target.is_renamed):
            return await share_contents(services, source.name, version, target)
        wanted = await self._keys.chosen(target.name.bucket, asked)
        customer_key = customer_file_key(seal, source.customer_key)
        # An SSE-S3 source stays encrypted, also where nothing asks for that.
        if wanted is None if seal is None else source.customer_key == (wanted and wanted.customer_key):
            shared = version if customer_key is None else customer_key.concealed(version, services.clock.random_bytes)
            return await share_contents(services, source.name, shared, target)
        old_key, new_key = self._keys.of(seal, source.customer_key), await self._keys.new(wanted)
        metadata = (version if old_key is None else old_key.revealed(version)).metadata
        body = BodyInfo(version.size_bytes, version.content_type, metadata, has_md5_etag=customer_key is not None)
        # A move recognises its copy by the ETag, which for the native API depends on the size of the chunks.
        sealing = None if new_key is None else Sealing(new_key, etag=version.etag if customer_key is None else "")
        if version.manifest is not None:
            chunk_size_bytes = version.manifest.chunk_size_bytes
        async with aclosing(services.files.stream(source.name, version, 0, version.size_bytes, old_key)) as pieces:
            return await self._uploader.upload(UploadPlan(target, chunk_size_bytes, body, sealing), pieces)
