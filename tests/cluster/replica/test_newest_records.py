"""Versions that an owner stores only if it has nothing newer."""

from dynafs.core.causality import Stamp
from dynafs.core.files import FileName, Record, Version, VersionKind
from dynafs.core.wire.messages.records import StoreRecord
from dynafs.core.wire.records import encode_record
from dynafs.errors import PeerRefused
from dynafs.local.storage.index.stored import stored_record

KEY = FileName("demo", "f").key
FIRST, SECOND, THIRD = Stamp(5, "n1-x"), Stamp(6, "n2-x"), Stamp(7, "n3-x")


def record(*stamps: Stamp) -> bytes:
    """Return a record with the version of the last stamp, whose writer had seen the others."""
    seen = {stamp.actor: stamp.time for stamp in stamps}
    return encode_record(Record.of(seen, [Version(stamps[-1], VersionKind.FILE, size_bytes=1, inline=b"x")]))


async def test_owner_says_whether_it_ever_had_what_it_refuses(cluster) -> None:
    """A version counts if it becomes the newest one, also twice. After that, it may have been read; one that never was
    there was not. A write that has read before counts in any case."""

    async def reply(data: bytes, *, is_newest: bool = True) -> str:
        request = StoreRecord(KEY, ring_version=1, is_newest=is_newest)
        try:
            await cluster.nodes["n1"].pool.call("n2", request, data, timeout_s=20)
        except PeerRefused as error:
            return error.remote_code
        return "stored"

    assert [await reply(record(SECOND)) for _ in range(2)] == ["stored", "stored"]
    assert await reply(record(FIRST)) == "newer_stored"
    assert await reply(record(SECOND, THIRD)) == "stored"
    assert await reply(record(SECOND)) == "replaced"
    assert await reply(record(FIRST)) == "newer_stored"
    assert FIRST.actor not in stored_record(cluster.nodes["n2"].store.read_record(KEY)).context
    assert await reply(record(FIRST), is_newest=False) == "stored"
    held = stored_record(cluster.nodes["n2"].store.read_record(KEY))
    assert held.stamps == (THIRD,)
    assert FIRST.actor in held.context
