"""One round of a search: which names do the nodes nominate, and up to where have all of them searched?"""

from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from dynafs.cluster.coordinator.ring_retry import with_current_ring
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.files.criteria import Place
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.ring.view import RingView
from dynafs.core.wire.messages.message import Message
from dynafs.core.wire.messages.search import Nominate, Nominees
from dynafs.errors import RemoteProtocolError
from dynafs.objects.catalog.page_round import Paces, Replies
from dynafs.objects.catalog.page_shares import ring_share, rows_for
from dynafs.objects.catalog.row_pages import KnownRows, Page, page_size_bytes, records_in


class Nomination(NamedTuple):
    """The nominees of enough nodes.

    last: the path up to which all of them have searched, None for the end.
    searched: about how many names of the whole cluster that has covered.
    next_best: no match that was left out has a better place.
    """

    pages: list[Page]
    replies: Replies
    last: str | None
    searched: int
    next_best: Place | None


class Nominations:
    """Asks the nodes of a cluster for nominees."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._paces = Paces(cluster)

    @property
    def are_possible(self) -> bool:
        """Whether no member is known to be too old for them."""
        cluster = self._cluster
        return not any(0 < cluster.membership.wire_version(node) < Nominate.since for node in cluster.view.nodes)

    async def ask(self, request: Nominate, policy: QuorumPolicy) -> Nomination:
        """Return the result of one round. The request's limit counts names of the cluster. Raises ReadQuorumLost."""
        return await with_current_ring(self._cluster, partial(self._ask, request, policy))

    async def _ask(self, request: Nominate, policy: QuorumPolicy, view: RingView) -> Nomination:
        known = KnownRows()

        def request_to(node: str) -> tuple[Nominate, bytes]:
            limit = request.limit if request.is_sorted else rows_for(request.limit, ring_share(view, node))
            return replace(request, limit=limit, size_bytes_max=page_size_bytes(view), ring_version=view.version), b""

        def read(node: str, reply: Message, body: bytes) -> tuple[Page, Nominees]:
            if not isinstance(reply, Nominees) or (reply.last is not None and reply.last <= request.after):
                raise RemoteProtocolError(f"the search of {node} does not advance")
            return Page(node, records_in(body, known), None if reply.last is None else reply.last.encode(), {}), reply

        replies = Replies(self._cluster, self._paces, request_to, policy, view)
        await replies.collect_enough()
        found = await replies.read(read)
        last = min((reply.last for _, reply in found if reply.last is not None), default=None)
        ended = [(reply.searched, ring_share(view, page.node)) for page, reply in found if reply.last == last]
        rows, share = map(sum, zip(*ended, strict=True))
        next_best = min((reply.next_best for _, reply in found if reply.next_best is not None), default=None)
        return Nomination([page for page, _ in found], replies, last, round(rows / (share or 1)), next_best)
