"""Serves an operator's requests to free space now: starts a reclaim on every member, and collects their reports.

A *reclaim* frees deleted data without the usual grace period. It can also free *orphans*: chunks that no version lists,
although no delete was recorded for them. They may belong to lost records, so the operator must first look at a
*preview*, and pass its digest back.
"""

import hashlib
import math

import msgspec

from dynafs.api.operating.orphans import NodeOrphans, Orphans
from dynafs.api.operating.reclaim import NodeReclaim, Reclaim
from dynafs.background.garbage_collection.backstop import Backstop
from dynafs.background.garbage_collection.orphan_reports import OrphanReport, ask_about_orphans, must_hold
from dynafs.background.reclaim.confirmation import reason_of
from dynafs.background.reclaim.reclaimer import Reclaimer
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.poll import Poll
from dynafs.cluster.membership.reports import ask_reports, report_answer
from dynafs.core.wire.messages.operations import Report, decode_report
from dynafs.core.wire.messages.reclaim import ControlReclaim
from dynafs.errors import NotSafe
from dynafs.errors.names import in_order
from dynafs.local.peers.dispatcher import Dispatcher
from dynafs.local.ports import Answer

_FREEING = "freeing orphans"


class ReclaimControl:
    """Passes orders to all members, and takes those for this node."""

    def __init__(self, cluster: Cluster, reclaimer: Reclaimer, backstop: Backstop) -> None:
        self._cluster = cluster
        self._reclaimer = reclaimer
        self._backstop = backstop

    def register(self, dispatcher: Dispatcher) -> None:
        """Answer the node that an operator talks to."""
        dispatcher.register(ControlReclaim, lambda _, request, body: self._serve(request, bytes(body)))

    def _serve(self, request: ControlReclaim, body: bytes) -> Answer[Report]:
        """Start a reclaim if the request says so, and reply with this node's report.

        body: empty, or {node: its running time up to which the operator has given up the orphans that it found}.
        """
        if request.starts:
            given_up = decode_report(body, dict[str, float]) if body else {}
            if self._cluster.me in given_up:
                self._reclaimer.free_orphans(given_up[self._cluster.me])
            else:
                self._reclaimer.start()
        return report_answer({**msgspec.structs.asdict(self._reclaimer.report()), "orphans": self._backstop.report()})

    async def ask(self, *, starts: bool) -> Reclaim:
        """Return the state of the latest reclaim on all members.

        starts: whether to start one first. Starting together lets the members share their scans.
        """
        members = in_order(self._cluster.view.required)
        asked = await ask_reports(self._cluster, members, ControlReclaim(starts), NodeReclaim)
        return Reclaim(list(asked.replies.values()), {node: reason_of(error) for node, error in asked.failures.items()})

    async def orphans(self) -> Orphans:
        """Return the orphans that the members have found."""
        return _preview_of(await ask_about_orphans(self._cluster))

    async def free_orphans(self, preview: str) -> Reclaim:
        """Start a reclaim that also frees the orphans of a preview.

        Raises NotSafe unless all members have answered, and their counts of orphans still have the preview's digest.
        Orphans that a node finds later are not included.
        """
        asked = await ask_about_orphans(self._cluster)
        current = _preview_of(asked)
        if current.silent:
            raise NotSafe(_FREEING, [f"{node} has not reported: {why}" for node, why in current.silent.items()])
        if preview != current.preview:
            raise NotSafe(_FREEING, ["they are not those of this preview; look again with `dynafs space orphans`"])
        given_up = {node: report.tally.latest_s for node, report in asked.replies.items() if report.tally.chunks}
        body = msgspec.msgpack.encode(given_up)
        started = await self._cluster.ask_all(asked.replies, ControlReclaim(starts=True), body)
        nodes = [decode_report(answer.body, NodeReclaim) for answer in started.replies.values()]
        return Reclaim(nodes, {node: reason_of(error) for node, error in started.failures.items()})


def _preview_of(asked: Poll[OrphanReport]) -> Orphans:
    """Combine the members' reports into a preview, with a digest that changes when their counts do."""
    tallies = {node: report.tally for node, report in asked.replies.items() if report.tally.chunks}
    is_held = must_hold(asked)
    nodes = []
    for node, tally in tallies.items():
        left_s = None if is_held else math.ceil(asked.replies[node].left_s)
        nodes.append(NodeOrphans(node, tally.chunks, tally.size_bytes, tally.names, left_s))
    is_alarming = any(tally.is_alarming for tally in tallies.values())
    silent = {node: reason_of(error) for node, error in asked.failures.items()}
    digest = hashlib.sha256(msgspec.msgpack.encode(tallies)).hexdigest()[:16]
    return Orphans(nodes, is_alarming, silent, digest)
