"""Records that no file can have: refused by every way on which a peer's record comes."""

import itertools
import shutil

import msgspec
import pytest
from aiohttp import ClientSession

from dynafs.core.causality import Stamp
from dynafs.core.files import FileName, Manifest, Record, Version, VersionKind
from dynafs.core.wire.messages.chunks import StoreChunk
from dynafs.core.wire.messages.operations import LimitJob
from dynafs.core.wire.messages.records import StoreRecord
from dynafs.core.wire.messages.references import ConfirmReferences
from dynafs.core.wire.records import encode_record
from dynafs.errors import PeerRefused
from tests.support.returning_nodes import PATIENT, shorten_wait_after_loss
from tests.support.waiting import until

SOUND = Version(Stamp(5, "n1-x"), VersionKind.FILE, b"u" * 16, 3, "text/plain", "e", {"a": "b"}, b"new")
KEY = FileName("demo", "f").key


def record_with(**changes: object) -> bytes:
    return encode_record(Record.of({}, [msgspec.structs.replace(SOUND, **changes)]))


UNREADABLE: list[dict[str, object]] = [
    {"metadata": {"a": "b\r\nSet-Cookie: c"}}, {"metadata": {"a\n": "b"}}, {"content_type": "a\0"}, {"etag": "\x7f"},
    {"size_bytes": -1}, {"size_bytes": 2}, {"inline": None, "manifest": Manifest(0, b"")},
    {"inline": None, "manifest": Manifest(1, bytes(32))}, {"inline": None, "manifest": Manifest(1 << 20, bytes(31))},
    {"inline": None, "manifest": Manifest(1 << 20, bytes(64), paged=True)},
    {"inline": None, "manifest": Manifest(1 << 20, bytes(64), runs=((1, 1), (1, 3)))},
    {"inline": None, "manifest": Manifest(1 << 20, bytes(32), runs=((1, 2), (1, 1)))},
    {"inline": None, "manifest": Manifest(1 << 20, bytes(64), runs=((-1, 1), (2, 2)))},
    {"inline": None, "manifest": Manifest(1 << 20, bytes(96), runs=((3, 0), (3, 1)))},
]  # fmt: skip


async def test_version_that_no_client_could_read_is_refused(cluster) -> None:
    """Its fields become headers, its sizes decide how much is sent. Also when it comes with a hint."""
    pool = cluster.nodes["n1"].pool
    for changes, hint_for in itertools.product(UNREADABLE, ("", "n3")):
        with pytest.raises(PeerRefused) as caught:
            await pool.call("n2", StoreRecord(KEY, hint_for), record_with(**changes), timeout_s=20)
        assert caught.value.remote_code == "request_invalid", changes
    assert cluster.nodes["n2"].store.read_record(KEY) == b""
    await pool.call("n2", StoreRecord(KEY), record_with(), timeout_s=20)


async def test_names_and_numbers_of_requests_are_checked(cluster) -> None:
    for request, code in (
        (StoreChunk(bytes(32), bytes(16), b"\0\xfe"), "name_invalid"),
        (StoreChunk(bytes(32), bytes(3), KEY), "remote_protocol_error"),
        (StoreChunk(bytes(3), bytes(16), KEY), "remote_protocol_error"),
        (ConfirmReferences(bytes(32), bytes(16), b"demo\0\xfe"), "name_invalid"),
        (LimitJob("scrub", -5), "request_invalid"),
    ):
        with pytest.raises(PeerRefused) as caught:
            await cluster.nodes["n1"].pool.call("n2", request, timeout_s=20)
        assert caught.value.remote_code == code


async def test_record_that_a_peer_stores_wrongly_is_not_copied_and_stops_nothing(
    make_cluster, session: ClientSession, events: list[dict], monkeypatch
) -> None:
    """Goal: anti-entropy and the refill of a lost disk pass it by. Method: a record in one node's store, put there
    past all checks."""
    shorten_wait_after_loss(monkeypatch)
    cluster = make_cluster(timeouts=PATIENT)
    await cluster.start()
    for number in range(5):
        async with session.put(cluster.file_url(f"demo/f{number}"), data=b"x") as response:
            assert response.status == 201
    bad = record_with(metadata={"a": "b\r\nc"})
    await cluster.nodes["n2"].store.put_record(KEY, bad)

    async def refused_at(node: str) -> None:
        await until(lambda: any(one["event"] == "record.refused" and one["peer"] == "n2" for one in events))
        assert cluster.nodes[node].store.read_record(KEY) == b""
        events.clear()

    cluster.nodes["n1"].services.anti_entropy.job.run_soon()
    await refused_at("n1")
    await cluster.stop("n3")
    shutil.rmtree(cluster.path / "n3")
    await cluster.start("n3")
    await refused_at("n3")
    assert cluster.nodes["n3"].store.read_record(FileName("demo", "f0").key)
    async with session.get(cluster.file_url("demo", "n3")) as response:
        assert response.status == 200
