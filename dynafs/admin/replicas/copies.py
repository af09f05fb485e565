"""Copies of one file: which owners hold its record and its chunks, and in what state."""

from collections.abc import Sequence

from dynafs.admin.replicas.chunk_survey import ChunkSurvey, read_fragment
from dynafs.admin.replicas.whereabouts import ChunkWhereabouts
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.files import FileName, Version
from dynafs.core.ring import file_hash
from dynafs.core.ring.fragments import is_fragment
from dynafs.core.wire.fragments import origin_of
from dynafs.core.wire.messages.records import CountHints, ReadRecord
from dynafs.core.wire.records import decode_record

#: The states of a piece whose node has answered.
_REPLIES = ("present", "missing", "quarantined")


class CopyInspector:
    """Reads the state of single files without changing anything."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    async def holders(self, name: FileName, version: Version) -> dict[str, str]:
        """Return the state of a file's record on each owner.

        A state is "current", "stale", "missing", or the error code of a node that did not answer.
        """
        owners = self._cluster.owners(file_hash(name.key))
        asked = await self._cluster.ask_all(owners, ReadRecord(name.key, whole=True), tolerates_bugs=True)
        states = asked.codes
        for node, answer in asked.replies.items():
            held = decode_record(answer.body).newest
            states[node] = "missing" if held is None else "current" if held.stamp == version.stamp else "stale"
        return {node: states[node] for node in owners}

    async def hints(self) -> dict[str, dict[str, tuple[int, int, int]] | str]:
        """Return {node with hints: {target: (count, bytes, since ms)}}, or an error code for a node that did not
        answer."""
        nodes = [self._cluster.me, *self._cluster.others]
        asked = await self._cluster.ask_all(nodes, CountHints(), tolerates_bugs=True)
        codes = asked.codes
        return {node: codes[node] if node in codes else asked.replies[node].message.targets for node in nodes}

    async def whereabouts(self, chunk_ids: Sequence[bytes], version: Version | None = None) -> list[ChunkWhereabouts]:
        """Return the state of each copy and fragment of these chunks.

        version: the version that lists the chunks, if it is known.
        """
        found = {one.chunk_id: one for one in await ChunkSurvey(self._cluster, version, {}).look(chunk_ids)}
        if short := [one for one in found.values() if one.view.has_holders and one.lacking]:
            silent = {node: state for one in short for (node, _), state in one.states.items() if state not in _REPLIES}
            found |= {one.chunk_id: one for one in await ChunkSurvey(self._cluster, version, silent).look_again(short)}
        return [found[chunk_id] for chunk_id in chunk_ids]

    async def may_exist(self, chunk_id: bytes) -> bool:
        """Return False if it is certain that no chunk has this id."""
        if is_fragment(chunk_id):
            return False
        (where,) = await self.whereabouts([chunk_id])
        # The ids of fragments have only the start of their chunk's id.
        for place in (one for one, state in where.pieces.items() if where.is_coded and state == "present"):
            if not isinstance(body := await read_fragment(self._cluster, place), str):
                return origin_of(body).chunk_id == chunk_id
        return set(where.states.values()) != {"missing"}
