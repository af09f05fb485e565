"""Reads of available buckets that include the client's own writes."""

from dynafs.api.headers import SESSION
from dynafs.cluster.coordinator.records import ReplicatedRecords
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.files import FileName, Record
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring import file_hash
from dynafs.core.wire.session_token import OwnWrite, SessionToken
from dynafs.errors import NotFound, RequestInvalid, SessionBehind

#: Older writes are not asked for: all owners have had time to get them, and may have removed a deleted file's record.
ASKED_FOR_S = 24 * 3600


def parse_token(text: str | None) -> SessionToken:
    """Return a client's session token, the empty one for None. Raises RequestInvalid."""
    token = SessionToken() if text is None else SessionToken.read(text)
    if token is None:
        raise RequestInvalid(SESSION, "use the value that came with a response, unchanged; or leave it out")
    return token


def wanted_write(token: str, name: FileName, now_ms: int) -> OwnWrite | None:
    """Return the write of a file that a read must include, None if any version will do. Raises RequestInvalid."""
    write = parse_token(token).write_of(name.key)
    return None if write is None or write.time < hybrid_time(now_ms - ASKED_FOR_S * 1000) else write


class OwnWriteReader:
    """Reads files after a client's writes."""

    def __init__(self, cluster: Cluster, records: ReplicatedRecords) -> None:
        self._cluster = cluster
        self._records = records

    async def read(self, name: FileName, policy: QuorumPolicy, write: OwnWrite) -> Record:
        """Return a record of the object that includes the given write.

        If the nodes that are read first do not have the write, all live nodes are read.
        Raises SessionBehind if they lack it too, NotFound if the object is deleted, and ReadQuorumLost.
        """
        live_count = len(self._cluster.live_preference_list(file_hash(name.key)))
        has_more = live_count > policy.at(self._cluster.view.reading_ring.n).r
        for quorum in (policy, policy.asking(r=live_count)) if has_more else (policy,):
            record = await self._records.read(name.key, quorum)
            if write.is_in(record):
                if not record.files:
                    raise NotFound("file", str(name))
                return record
        raise SessionBehind(str(name))
