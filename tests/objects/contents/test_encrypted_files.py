"""Plain, SSE-S3 and SSE-C files on real nodes, against a model: the bytes that were sent."""

import hashlib
from contextlib import closing
from itertools import accumulate

import pytest
from msgspec.structs import replace

from dynafs.core.files import FileName
from dynafs.core.files.envelope import BLOCK_SIZE_BYTES, PLAINTEXT_SIZE_BYTES
from dynafs.core.files.file_key import FileKey, RangeDecryptor
from dynafs.core.files.policy import MIB
from dynafs.errors import BodyIncomplete, DecryptionFailed, DigestMismatch, NotFound
from dynafs.objects.contents.digests import ExpectedDigest
from dynafs.objects.gateway import SSE_S3, BodyInfo, Encryption, Write
from dynafs.objects.multipart.part_choice import Completion, WantedPart
from tests.support.coding import pieces, turn_code_on
from tests.support.encryption import ENCRYPTION, turn_encryption_on

NAME, KEY = FileName("demo", "a"), bytes(range(32))
KINDS = [None, SSE_S3, Encryption(KEY)]
BLOCK, CHUNK = PLAINTEXT_SIZE_BYTES, 64 * PLAINTEXT_SIZE_BYTES


class Files:
    """Writes through the first node and reads through the last."""

    def __init__(self, cluster, rng, encryption) -> None:
        self._writer, self.reader = (cluster.nodes[cluster.names[one]].services for one in (0, -1))
        self._rng, self._key = rng, encryption and encryption.customer_key
        self._write = Write(NAME, creates_bucket=True, encryption=encryption)

    async def source(self, body):
        start = 0
        while start < len(body):
            stop = start + self._rng.choice([1, 5000, BLOCK, BLOCK_SIZE_BYTES, 300_000, MIB])
            yield body[start:stop]
            start = stop

    async def put(self, body, info=None):
        info = info or BodyInfo(self._rng.choice([len(body), None]))
        await self._writer.gateway.put(self._write, info, self.source(body))
        return await self.reader.gateway.newest(NAME)

    async def put_parts(self, sent, chosen):
        uploads = self._writer.multipart
        upload_id, session = await uploads.begin(self._write, BodyInfo())
        for number, body in sent:
            await uploads.put_part(upload_id, number, session, BodyInfo(len(body)), self.source(body), None, self._key)
        await uploads.complete(upload_id, session, self._write, Completion([*map(WantedPart, chosen)]))
        return await self.reader.gateway.newest(NAME)

    async def read(self, version, ranges):
        found = [b""] * len(ranges)
        with closing(await self.reader.gateway.open(NAME, version, ranges, customer_key=self._key)) as download:
            async for number, data in download.pieces():
                found[number] += data
        return found

    async def check(self, version, parts):
        """Each edge begins and ends a range; then all ranges between edges are read at once."""
        body, rng = b"".join(parts), self._rng
        assert (version.size_bytes, version.envelope is None) == (len(body), self._write.encryption is None)
        edges = sorted(
            {
                min(max(start + edge + step, 0), len(body))
                for start, part in zip(accumulate(map(len, parts), initial=0), parts, strict=False)
                for edge in (0, BLOCK, 16 * BLOCK, MIB, CHUNK, 4 * MIB, len(part))
                if edge <= len(part)
                for step in (-1, 0, 1)
            }
        )
        requests = [[(0, len(body))], list(zip(edges[::2], edges[1::2], strict=False))]
        for edge in edges:
            length = rng.choice([1, 2, BLOCK, BLOCK + 1])
            requests += [[(max(edge - length, 0), edge)], [(edge, min(edge + length, len(body)))]]
        for ranges in requests:
            is_equal = await self.read(version, ranges) == [body[start:stop] for start, stop in ranges]
            assert is_equal, ranges


@pytest.mark.parametrize("is_coded", [False, True])
async def test_ranges_at_the_edges_of_blocks_chunks_and_parts(make_cluster, rng, is_coded):
    cluster = make_cluster(**ENCRYPTION)
    await cluster.start()
    await turn_encryption_on(cluster)
    if is_coded:
        await turn_code_on(cluster)
    for encryption in KINDS:
        files = Files(cluster, rng, encryption)
        for size in (0, 1, BLOCK, BLOCK + 1, rng.choice([CHUNK, CHUNK + 1, 4 * MIB + 1])):
            await files.check(await files.put(body := rng.randbytes(size)), [body])
        # Uneven and equal parts, an empty one, a gap in their numbers, one that is sent twice and one that is left out.
        sizes = [2 * BLOCK, 2 * BLOCK, *rng.sample([0, 7, BLOCK, MIB + 3, CHUNK + 1], 5)]
        parts = dict(zip([1, 2, 3, 4, 7, 8, 10_000], map(rng.randbytes, sizes), strict=True))
        sent = [(2, b"replaced"), (5, b"left out"), *rng.sample([*parts.items()], len(parts))]
        await files.check(await files.put_parts(sent, parts), [*parts.values()])
    assert bool((await pieces(cluster))[0]) == is_coded


@pytest.fixture
async def files(make_cluster, rng):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    return Files(cluster, rng, Encryption(KEY))


async def test_changed_swapped_or_missing_block_is_an_error(files, rng):
    """The damaged blocks are stored as a file of their own, so that the hashes of chunks do not notice."""

    async def blocks_of(version):
        services = files.reader.files
        stored = b"".join(
            [one async for one in services.stream(NAME, version.as_stored, 0, 4 * BLOCK_SIZE_BYTES, None)]
        )
        return [stored[start : start + BLOCK_SIZE_BYTES] for start in range(0, len(stored), BLOCK_SIZE_BYTES)]

    async def with_blocks(blocks):
        write = Write(FileName("demo", "damaged"))
        written = await files.reader.gateway.put(write, BodyInfo(), files.source(b"".join(blocks)))
        return replace(version, manifest=written.receipt.version.manifest)

    parts = {1: rng.randbytes(2 * BLOCK), 2: rng.randbytes(2 * BLOCK)}
    foreign = await blocks_of(await files.put_parts(parts.items(), parts))
    a, b, c, d = await blocks_of(version := await files.put_parts(parts.items(), parts))
    assert await files.read(await with_blocks([a, b, c, d]), [(0, 4 * BLOCK)]) == [parts[1] + parts[2]]
    flipped = [[a, b[:at] + bytes([b[at] ^ 1]) + b[at + 1 :], c, d] for at in (0, 12, 30_000, BLOCK_SIZE_BYTES - 1)]
    for blocks in [*flipped, [b, a, c, d], [c, d, a, b], [a, c, d], [a, b, c], [a, b, c, d[:-1]], [a, *foreign[1:]]]:
        with pytest.raises(DecryptionFailed):
            await files.read(await with_blocks(blocks), [(0, 4 * BLOCK)])
    decryptor = RangeDecryptor(FileKey.of(version.envelope, KEY), 0, BLOCK)
    assert not decryptor.feed(a[:-1])
    assert decryptor.feed(a[-1:]) == parts[1][:BLOCK]


@pytest.mark.parametrize("size", [5, MIB])
async def test_body_with_another_size_or_digest_is_not_stored(files, size):
    wrong = ExpectedDigest("Content-MD5", "md5", hashlib.md5(b"other").digest())
    for info, error in (
        (BodyInfo(size - 1), BodyIncomplete),
        (BodyInfo(size + 1), BodyIncomplete),
        (BodyInfo(size, expected=(wrong,)), DigestMismatch),
    ):
        with pytest.raises(error):
            await files.put(bytes(size), info)
    with pytest.raises(NotFound):
        await files.reader.gateway.newest(NAME)
