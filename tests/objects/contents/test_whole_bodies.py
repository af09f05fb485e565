"""A body of one chunk gives the same object and the same errors, whether it comes as bytes, in one piece or in two."""

import asyncio
from hashlib import md5
from random import Random

import pytest

from dynafs.cluster.admission.delay import DELAY_S, on_delay
from dynafs.core.wire.messages.chunks import StoreChunk
from dynafs.core.wire.segments import chunk_id_of
from dynafs.errors import BodyIncomplete, DigestMismatch, NotFound, WriteQuorumLost
from dynafs.objects.contents.digests import ExpectedDigest
from dynafs.objects.gateway import BodyInfo, Write
from tests.support.versioned_world import name_of, run_with_bucket
from tests.support.world_steps import block


async def pieces(*parts):
    for part in parts:
        yield part


FORMS = {"bytes": lambda body: body, "one piece": pieces, "two pieces": lambda body: pieces(body[:9], body[9:])}


def body_of_one_chunk(bucket):
    return Random(1).randbytes(bucket.services.uploader.inline_limit_bytes + 1)


async def put(bucket, source, size_bytes, **info):
    written = await bucket.files.put(Write(name_of("a")), BodyInfo(size_bytes, **info), source)
    return written.receipt.version


async def references(bucket, body):
    await asyncio.sleep(1)
    return await bucket.world.nodes["n1"].store.references_to([chunk_id_of(body)], 10)


@pytest.mark.parametrize("has_md5_etag", [True, False])
def test_every_form_stores_the_same_object(has_md5_etag):
    async def check(bucket):
        body = body_of_one_chunk(bucket)
        stored = [await put(bucket, form(body), len(body), has_md5_etag=has_md5_etag) for form in FORMS.values()]
        assert len({(one.etag, one.size_bytes, one.manifest) for one in stored}) == 1
        assert stored[0].manifest.listed() == (chunk_id_of(body),)
        assert (stored[0].etag == md5(body).hexdigest()) == has_md5_etag
        assert {one.upload_id for one in await references(bucket, body)} == {one.upload_id for one in stored}
        assert bucket.services.upload_buffers.held_bytes == 0

    run_with_bucket(check)


def test_wrong_body_stores_nothing():
    async def check(bucket):
        body = body_of_one_chunk(bucket)
        wrong = (ExpectedDigest("Content-MD5", "md5", bytes(16)),)
        for form in FORMS.values():
            with pytest.raises(DigestMismatch):
                await put(bucket, form(body), len(body), expected=wrong)
        for source in (pieces(), pieces(body[1:]), pieces(body, b"", b"x")):
            with pytest.raises(BodyIncomplete):
                await put(bucket, source, len(body))
        assert await references(bucket, body) == []
        with pytest.raises(NotFound):
            await bucket.files.stat(name_of("a"))

    run_with_bucket(check)


@pytest.mark.parametrize("form", FORMS)
def test_chunk_without_a_quorum_is_released(form):
    async def check(bucket):
        body = body_of_one_chunk(bucket)
        block(bucket, StoreChunk, "n2", "n3")
        with pytest.raises(WriteQuorumLost):
            await put(bucket, FORMS[form](body), len(body))
        assert [one.is_released for one in await references(bucket, body)] == [True]

    run_with_bucket(check)


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("wait", ["short", "delayed", "longer than a lease"])
def test_slow_store_gets_heartbeats_and_renews_its_lease(form, wait, monkeypatch):
    async def check(bucket):
        chunks = bucket.services.chunks
        wait_s = {"short": 0, "delayed": DELAY_S, "longer than a lease": bucket.services.cluster.limits.lease_s}[wait]
        store = chunks.store

        async def slow(*arguments, **named):
            await asyncio.sleep(wait_s)
            return await store(*arguments, **named)

        monkeypatch.setattr(chunks, "store", slow)
        delays = []
        on_delay.set(lambda: delays.append(True))
        body = body_of_one_chunk(bucket)
        await put(bucket, FORMS[form](body), len(body))
        await asyncio.sleep(2 * DELAY_S)
        assert bool(delays) == (wait != "short")

    run_with_bucket(check)
