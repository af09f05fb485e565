"""Copies that change the encryption, and so stream their contents; and the choice of keys at its edges."""

import os
from types import SimpleNamespace

from dynafs.admin.export.keys import ExportKeys
from dynafs.core.files import FileName
from dynafs.core.files.file_key import FileKey, wrap_key
from dynafs.core.files.policy import BucketPolicy
from dynafs.core.files.version import CHECKSUM_TYPE_FIELD, ETAG_DIGEST, PARTS_FIELD
from dynafs.core.ring.store_keys import StoreKeys
from dynafs.objects.contents.files import ReplicatedFiles
from dynafs.objects.events.event import Actor
from dynafs.objects.gateway import SSE_S3, UNCHANGED, BodyInfo, CopySource, Encryption, Write
from tests.support.encryption import ENCRYPTION, turn_encryption_on
from tests.support.file_requests import get, put

NAME, KEY = FileName("demo", "a"), bytes(range(32))


async def available(make_cluster):
    cluster = make_cluster(**ENCRYPTION)
    await cluster.start()
    await turn_encryption_on(cluster)
    services = cluster.nodes["n1"].services
    await services.buckets.make("demo", BucketPolicy(r=1, w=1, consistency="available", conflict="last-writer-wins"))
    return cluster, services


async def test_encrypting_in_place_keeps_a_write_that_comes_meanwhile(make_cluster, session, monkeypatch):
    cluster, services = await available(make_cluster)
    url, stream = cluster.file_url("demo/a"), ReplicatedFiles.stream

    async def overtaken(*arguments):
        monkeypatch.setattr(ReplicatedFiles, "stream", stream)
        async for piece in stream(*arguments):
            yield piece
        await put(session, f"{url}?w=3", b"new")

    await put(session, f"{url}?w=3", b"old")
    monkeypatch.setattr(ReplicatedFiles, "stream", overtaken)
    written = await services.gateway.amend(NAME, UNCHANGED, copier=Actor, encryption=SSE_S3)
    assert written.receipt.version.envelope is not None
    assert await get(session, url) == (200, b"new")


async def test_copy_with_a_new_etag_is_no_multipart_object(make_cluster):
    _, services = await available(make_cluster)
    metadata = {"own": "x", PARTS_FIELD: "2x2", CHECKSUM_TYPE_FIELD: "COMPOSITE", "X-Amz-Checksum-Crc32": "AAAAAA==-2"}
    gateway, write = services.gateway, Write(FileName("other", "a"), creates_bucket=True)
    await gateway.put(write, BodyInfo(4, metadata=metadata), b"aabb")
    copied = await gateway.copy(CopySource(write.name), Write(NAME, encryption=Encryption(KEY)), UNCHANGED)
    assert gateway.with_customer_key(copied.receipt.version, KEY).metadata == {"own": "x", ETAG_DIGEST: "none"}


async def test_cut_off_node_does_not_wait_for_the_default_at_each_write(make_cluster, monkeypatch):
    cluster, services = await available(make_cluster)
    await cluster.stop("n2", "n3")
    read = services.records.read
    reads = []
    monkeypatch.setattr("dynafs.objects.catalog.bucket_settings.LIFETIME_S", 60)
    monkeypatch.setattr(services.records, "read", lambda key, *rest: reads.append(key) or read(key, *rest))
    assert [await services.keyring.is_default("demo") for _ in range(3)] == [True] * 3
    assert reads.count(FileName.of_bucket("demo").key) == 1


def test_export_tries_both_keys_that_a_recovery_has_given_one_id():
    sources, envelopes = [], []
    for version in (1, 2):
        store_key = os.urandom(32)
        stored = StoreKeys(((b"salt", wrap_key(store_key, KEY, b"salt")),))
        sources.append(SimpleNamespace(ring=SimpleNamespace(version=version, store_keys=stored), kept_keys=()))
        envelopes.append(FileKey.new(1, store_key, os.urandom).envelope)
    assert [ExportKeys(sources, [KEY], []).of(one).envelope for one in envelopes] == envelopes
