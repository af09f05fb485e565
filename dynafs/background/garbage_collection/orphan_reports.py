"""What the members tell each other about their orphans and their records.

It is a further field in the report of a reclaim. Earlier releases ignore that field, and send none.
"""

import msgspec

from dynafs.background.garbage_collection.orphans import Tally
from dynafs.errors import PeerOutdated
from dynafs.membership.cluster import Cluster
from dynafs.membership.poll import Poll
from dynafs.membership.reports import ask_reports
from dynafs.ports.rows import Gap
from dynafs.wire.messages.reclaim import ControlReclaim


class OrphanReport(msgspec.Struct, frozen=True):
    """The report of one node. The defaults stand for an earlier release.

    has_unchecked: it has references that may turn out to be orphans. is_complete: it is not refilling its disk.
    left_s: the running time until the last of its orphans is due. reaped_ms: see `DiskHistory`.
    """

    tally: Tally = msgspec.field(default_factory=Tally)
    gap: Gap = Gap.NONE
    has_unchecked: bool = False
    is_complete: bool = True
    started_ms: int = 0
    left_s: float = 0.0
    reaped_ms: int = 0

    @property
    def lacks_records(self) -> bool:
        """Whether the node has lost records that no peer is known to have replaced."""
        return self.gap in (Gap.OPEN, Gap.LASTING)


class _Envelope(msgspec.Struct, frozen=True):
    orphans: OrphanReport = msgspec.field(default_factory=OrphanReport)


async def ask_about_orphans(cluster: Cluster) -> Poll[OrphanReport]:
    """Return the reports of all members that are not out."""
    asked = await ask_reports(cluster, sorted(cluster.view.required), ControlReclaim(starts=False), _Envelope)
    found = Poll({node: one.orphans for node, one in asked.replies.items()}, {})
    for node, error in asked.failures.items():
        if isinstance(error, PeerOutdated):
            found.replies[node] = OrphanReport()
        else:
            found.failures[node] = error
    return found


def must_hold(asked: Poll[OrphanReport]) -> bool:
    """Return whether all orphans stay. One member's doubt counts for all: they hold pieces of the same objects."""
    return bool(asked.failures) or any(one.lacks_records or one.tally.is_alarming for one in asked.replies.values())
