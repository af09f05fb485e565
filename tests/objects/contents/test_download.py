"""Downloads: the chunks they read and the bytes they reserve. In virtual time, with chunks from memory."""

import asyncio
import itertools

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.cluster.admission.budget import ByteBudget
from dynafs.cluster.admission.reservation import Client, Reservation
from dynafs.core.causality import Stamp
from dynafs.core.files import FileName, Manifest, Version, VersionKind
from dynafs.core.files.layout import Span
from dynafs.core.files.ranges import ByteRange, merge_ranges
from dynafs.local.ports.rows import CachedRange, ColdRange
from dynafs.objects.contents.download import Download
from dynafs.sim.environment.loop import run_virtually

pytestmark = pytest.mark.everyday

CHUNK = 8
NAME = FileName("demo", "f")


class Chunks:
    """A source that records its reads. A chunk's id is its number."""

    chunks_ahead, cached_chunks, prefers_whole_reads = 2, 0, False
    in_page_cache = range(0)

    def __init__(self, contents: bytes, budget_bytes: int = 1000) -> None:
        self.contents, self.reads = contents, list[int]()
        self.budget = ByteBudget("test", budget_bytes, 10.0)
        count = -(-len(contents) // CHUNK)
        manifest = Manifest(CHUNK, b"".join(number.to_bytes(32, "big") for number in range(count)))
        self.version = Version(Stamp(1, "a"), VersionKind.FILE, size_bytes=len(contents), manifest=manifest)

    async def chunk_ids(self, name: FileName, version: Version, first: int, stop: int) -> tuple[bytes, ...]:
        return version.manifest.listed()[first:stop]

    async def read_span(self, name: FileName, version: Version, chunk_id: bytes, span: Span) -> memoryview:
        number = int.from_bytes(chunk_id, "big")
        self.reads.append(number)
        if number >= self.cached_chunks:
            await asyncio.sleep(0)
        return memoryview(self.contents)[number * CHUNK : (number + 1) * CHUNK][span.start : span.stop]

    def cached_range(self, chunk_id: bytes, start: int, stop: int) -> CachedRange | None:
        first = int.from_bytes(chunk_id, "big") * CHUNK
        found = CachedRange(lambda begin, end: memoryview(self.contents)[first + begin : first + end], start, stop)
        return found if first // CHUNK in self.in_page_cache else None

    async def take(self, size_bytes: int, client: Client | None = None, *, has_begun: bool = False) -> Reservation:
        return await self.budget.take(size_bytes, client)

    def try_take(self, size_bytes: int, client: Client | None = None) -> Reservation | None:
        return self.budget.try_take(size_bytes, client)


class Reader:
    """A client whose waiting time is set by the test."""

    def __init__(self, address: str = "a") -> None:
        self.address, self.total_s, self.is_waited_for = address, 0.0, True

    def waited_s(self) -> float:
        return self.total_s

    def lag_s(self) -> float:
        return 0.0

    def cut(self) -> None:
        raise AssertionError


@given(
    size=st.integers(1, 100),
    marks=st.lists(st.tuples(st.integers(0, 99), st.integers(1, 30)), min_size=1, max_size=16),
)
def test_ranges_read_every_chunk_once(size: int, marks: list[tuple[int, int]]) -> None:
    """Each range gets its bytes, and a chunk that several ranges touch is read and reserved once."""
    contents = bytes(range(size))
    ranges = merge_ranges([ByteRange(a % size, min(a % size + length, size)) for a, length in marks])

    async def main() -> None:
        source = Chunks(contents)
        download = Download(source, NAME, source.version, ranges)
        await download.begin()
        got = dict.fromkeys(range(len(ranges)), b"")
        async for number, data in download.pieces():
            got[number] += data
            assert source.budget.held_bytes <= (1 + source.chunks_ahead) * CHUNK
        assert list(got.values()) == [contents[start:stop] for start, stop in ranges]
        assert source.reads == sorted({byte // CHUNK for start, stop in ranges for byte in range(start, stop)})
        assert source.budget.held_bytes == 0

    run_virtually(main())


def test_chunks_are_fetched_ahead_once_a_read_has_had_to_wait() -> None:
    async def main() -> None:
        source = Chunks(bytes(8 * CHUNK))
        source.cached_chunks = 3
        download = Download(source, NAME, source.version, [(0, 8 * CHUNK)])
        await download.begin()
        assert [source.budget.held_bytes // CHUNK async for _ in download.pieces()] == [1, 1, 1, 3, 3, 3, 2, 1]

    run_virtually(main())


def test_download_yields_to_an_address_with_less_reserved() -> None:
    """It waits again before its next chunk; without such a competitor it continues at once."""

    async def main() -> None:
        source = Chunks(bytes(range(80)), budget_bytes=2 * CHUNK)
        downloads = [Download(source, NAME, source.version, [(0, 80)], Reader("many")) for _ in range(2)]
        served = list[str]()

        async def read(download: Download, name: str) -> None:
            await download.begin()
            async for _ in download.pieces():
                served.append(name)
                await asyncio.sleep(1)

        tasks = [asyncio.create_task(read(one, "many")) for one in downloads]
        await asyncio.sleep(0.5)
        other = Download(source, NAME, source.version, [(0, 16)], Reader("other"))
        tasks.append(asyncio.create_task(read(other, "other")))
        await asyncio.gather(*tasks)
        assert "other" in served[:4]
        assert [name for name, _ in itertools.groupby(sorted(served))] == ["many", "other"]
        assert (served.count("many"), served.count("other")) == (20, 2)
        assert source.budget.held_bytes == 0

    run_virtually(main())


def test_every_chunk_of_a_file_in_parts_is_reserved_in_full() -> None:
    """Also after a small one, when the budget has no room to fetch ahead."""

    class Parts(Chunks):
        async def read_span(self, name: FileName, version: Version, chunk_id: bytes, span: Span) -> memoryview:
            number = int.from_bytes(chunk_id, "big")
            return memoryview(bytes(1 if number == 0 else CHUNK))

    async def main() -> None:
        source = Parts(bytes(4 * CHUNK), budget_bytes=CHUNK)
        manifest = msgspec.structs.replace(source.version.manifest, runs=((1, 1), (1, 3 * CHUNK)))
        version = msgspec.structs.replace(source.version, size_bytes=1 + 3 * CHUNK, manifest=manifest)
        download = Download(source, NAME, version, [(0, version.size_bytes)], Reader())
        await download.begin()
        seen = [(len(data), source.budget.held_bytes) async for _, data in download.pieces()]
        assert seen == [(1, 1), (CHUNK, CHUNK), (CHUNK, CHUNK), (CHUNK, CHUNK)]

    run_virtually(main())


def test_runs_and_pieces_add_up_to_the_range(monkeypatch, rng) -> None:
    """Whatever is cached, and however much of a run is sent."""
    monkeypatch.setattr("dynafs.objects.contents.download.SLICE_SIZE_BYTES", CHUNK)
    monkeypatch.setattr("dynafs.objects.contents.cached_runs.RUN_SIZE_BYTES", 3 * CHUNK)
    contents, sent_sizes = bytes(range(250)), []

    async def main() -> None:
        source, client, got = Chunks(contents), Reader(), bytearray()
        source.in_page_cache = {number for number in range(32) if rng.random() < 0.8}
        start, stop = sorted(rng.sample(range(251), 2))

        async def send(run):
            data = b"".join(one.read(one.start, one.stop) for one in run)[: rng.randrange(4 * CHUNK)]
            got.extend(data)
            sent_sizes.append(len(data))
            return len(data)

        download = Download(source, NAME, source.version, [(start, stop)], client)
        await download.begin()
        async for _, data in download.pieces(send):
            got += data
        assert got == contents[start:stop]
        assert source.budget.held_bytes == 0

    for _ in range(100):
        run_virtually(main())
    assert sum(sent_sizes) > 1000


def test_chunks_that_only_look_cached_are_fetched_ahead(monkeypatch) -> None:
    monkeypatch.setattr("dynafs.objects.contents.download.SLICE_SIZE_BYTES", CHUNK)

    async def send_nothing(_):
        return 0

    async def main() -> None:
        source = Chunks(bytes(6 * CHUNK))
        source.in_page_cache = range(6)
        download = Download(source, NAME, source.version, [(0, 6 * CHUNK)])
        await download.begin()
        assert [source.budget.held_bytes // CHUNK async for _ in download.pieces(send_nothing)] == [1, 3, 3, 3, 2, 1]

    run_virtually(main())


@pytest.mark.parametrize(("load_s", "reads"), [(0.01, [0]), (3600, [0, 1, 2, 3, 4, 5])], ids=["quick", "hung"])
def test_cold_chunks_go_in_runs_unless_their_disk_is_late(monkeypatch, load_s, reads) -> None:
    monkeypatch.setattr("dynafs.objects.contents.download.SLICE_SIZE_BYTES", CHUNK)

    class ColdChunks(Chunks):
        in_page_cache = range(6)

        def cached_range(self, *arguments):
            cold = ColdRange(*super().cached_range(*arguments))
            cold.load = lambda: asyncio.sleep(load_s)
            return cold

    async def main() -> None:
        source, got = ColdChunks(bytes(range(6 * CHUNK))), bytearray()

        async def send(run):
            got.extend(data := b"".join(one.read(one.start, one.stop) for one in run))
            return len(data)

        download = Download(source, NAME, source.version, [(3, 6 * CHUNK - 1)])
        async with asyncio.timeout(0.2):
            await download.begin()
            async for _, data in download.pieces(send):
                got += data
        assert (got, source.reads, source.budget.held_bytes) == (source.contents[3:-1], reads, 0)

    run_virtually(main())
