"""Session tokens: the files that a client has written lately, so that its reads can ask for these writes.

    base64url, without padding, of   | format | newest write | older one | ... at most 32
    each write:                      | file | hybrid time | actor |
                                      0      8             16      20

In an available bucket, a read may miss the client's own write, which other nodes have accepted. A client that sends the
token of its writes (X-Dynafs-Session) gets a version that includes them, or an error.

The file and the actor are hashes. There is no MAC, since a forged token reveals and changes nothing: its sender only
gets errors, or reads that ask all owners.
"""

import base64
from typing import NamedTuple, Self

from blake3 import blake3

from dynafs.core.causality import Stamp
from dynafs.core.files.version import Record

TOKEN_FORMAT = b"\x01"
#: Writes in a token. Older ones are left out.
WRITES_MAX = 32
_FILE_SIZE_BYTES = 8
_TIME_SIZE_BYTES = 8
_ACTOR_SIZE_BYTES = 4
_WRITE_SIZE_BYTES = _FILE_SIZE_BYTES + _TIME_SIZE_BYTES + _ACTOR_SIZE_BYTES
#: Longer texts are rejected without decoding.
TOKEN_LENGTH_MAX = -(-(1 + WRITES_MAX * _WRITE_SIZE_BYTES) * 4 // 3)


class OwnWrite(NamedTuple):
    """One write of a client.

    time: the hybrid time of the write's stamp.
    file, actor: hashes of the file's key and of the stamp's actor.
    """

    time: int
    file: bytes
    actor: bytes

    @classmethod
    def of(cls, file_key: bytes, stamp: Stamp) -> Self:
        """Return the write of a file."""
        return cls(stamp.time, _file(file_key), _actor(stamp.actor))

    def is_in(self, record: Record) -> bool:
        """Return whether a record includes the write: it has the version, or others that replaced it."""
        newest = record.newest
        if newest is not None and not newest.keeps_both and newest.stamp.time > self.time:
            return True
        return any(time >= self.time and _actor(actor) == self.actor for actor, time in record.context.items())


class SessionToken(NamedTuple):
    """The latest write of each file, the newest first."""

    writes: tuple[OwnWrite, ...] = ()

    @classmethod
    def read(cls, text: str) -> Self | None:
        """Return the token that a text stands for, None if it is none."""
        if len(text) > TOKEN_LENGTH_MAX:
            return None
        try:
            data = base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
        except ValueError:
            return None
        if data[:1] != TOKEN_FORMAT or len(data) % _WRITE_SIZE_BYTES != 1:
            return None
        return cls(tuple(_decoded(data[at : at + _WRITE_SIZE_BYTES]) for at in range(1, len(data), _WRITE_SIZE_BYTES)))

    def merge(self, *writes: OwnWrite) -> Self:
        """Return the token with further writes, and without the oldest ones if these are too many."""
        latest: dict[bytes, OwnWrite] = {}
        for write in sorted({*self.writes, *writes}, reverse=True):
            latest.setdefault(write.file, write)
        return type(self)(tuple(latest.values())[:WRITES_MAX])

    def write_of(self, file_key: bytes) -> OwnWrite | None:
        """Return the latest write of a file, None if the token has none."""
        file = _file(file_key)
        return next((write for write in self.writes if write.file == file), None)

    def __str__(self) -> str:
        """Return the text for X-Dynafs-Session."""
        data = b"".join(one.file + one.time.to_bytes(_TIME_SIZE_BYTES) + one.actor for one in self.writes)
        return base64.urlsafe_b64encode(TOKEN_FORMAT + data).rstrip(b"=").decode()


def _decoded(data: bytes) -> OwnWrite:
    time_end = _FILE_SIZE_BYTES + _TIME_SIZE_BYTES
    return OwnWrite(int.from_bytes(data[_FILE_SIZE_BYTES:time_end]), data[:_FILE_SIZE_BYTES], data[time_end:])


def _file(key: bytes) -> bytes:
    return blake3(key).digest(_FILE_SIZE_BYTES)


def _actor(name: str) -> bytes:
    return blake3(name.encode()).digest(_ACTOR_SIZE_BYTES)
