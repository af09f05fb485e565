"""Whether the given directories cover the ring. Files of an uncovered partition are missing without a trace."""

from collections.abc import Collection, Iterator, Sequence

from dynafs.admin.export.report import Entry
from dynafs.admin.export.source import Source
from dynafs.core.ring.fragments import DATA_SLOTS, slot_of
from dynafs.core.ring.transition import RingState
from dynafs.core.ring.view import RingView
from dynafs.errors.names import name_list


def check_coverage(sources: Sequence[Source], copies: int) -> Iterator[Entry]:
    """Yield what may be missing. Call it after reading the records, which finds their damage.

    copies: cluster.n, for directories that have no ring.
    """
    for source in sources:
        if source.damage:
            yield Entry("warning", reason=f"{source.path} may lack records: {source.damage}")
    intact = {one.identity.node for one in sources if one.identity and not one.damage}
    state = _newest_ring(sources)
    if state is None:
        members = {node for one in sources for node in one.peers} | {s.identity.node for s in sources if s.identity}
    else:
        members = set(state.nodes)
    absent = name_list(members - intact)
    if state is not None and (gaps := _uncovered(state, sources)):
        reason = (
            f"{len(gaps)} of {state.ring.partition_count} partitions have no intact replica in these directories, "
            f"so objects may be missing without being listed; add up-to-date directories of {absent or 'other nodes'}"
        )
        yield Entry("incomplete", reason=reason, partitions=gaps)
    elif not intact:
        yield Entry("incomplete", reason="no directory is intact, so objects may be missing without being listed")
    elif state is None and len(members - intact) >= copies:
        reason = (
            f"objects of {absent} may be missing: these directories do not record which partitions they own; "
            "add the other directories, or pass cluster.n as --copies"
        )
        yield Entry("incomplete", reason=reason)
    elif absent:
        yield Entry("warning", reason=f"writes and deletes that reached only {absent} are not included")


def why_missing(sources: Sequence[Source], chunk_id: bytes, slots: Collection[int]) -> str:
    """Return why a chunk cannot be read, and which directories may help.

    slots: the slots of the fragments that were found.
    """
    reason = f"no directory has an intact replica of chunk {chunk_id.hex()}"
    if len(slots) >= DATA_SLOTS:
        reason = f"the {len(slots)} fragments of chunk {chunk_id.hex()} do not decode to it"
    elif slots:
        reason = f"chunk {chunk_id.hex()} needs {DATA_SLOTS} intact fragments, and these directories have {len(slots)}"
    if (state := _newest_ring(sources)) is None:
        return reason
    view = RingView(state)
    given = {one.identity.node for one in sources if one.identity}
    holders = {node for node, piece_id in view.slots(chunk_id) if slot_of(piece_id) not in slots} - given
    absent = holders if slots and holders else holders.union(view.owners(chunk_id)) - given
    return f"{reason}; add directories of {name_list(absent)}" if absent else reason


def _newest_ring(sources: Sequence[Source]) -> RingState | None:
    return max((one.ring for one in sources if one.ring), key=lambda one: one.version, default=None)


def _uncovered(state: RingState, sources: Sequence[Source]) -> list[int]:
    gaps = set(range(state.ring.partition_count))
    for source in sources:
        if source.identity and not source.damage:
            # By its own ring too: a directory from before a ring change lacks the partitions that it gained.
            node = source.identity.node
            own = source.ring or state
            gaps -= {one for one in gaps if node in state.readers(one) and node in own.readers(one)}
    return sorted(gaps)
