"""Bugs that make a request wait for one failing node."""

from dynafs.catalog.page_round import Replies
from dynafs.catalog.usage import UsageReader
from dynafs.contents import references
from dynafs.coordinator.stripes.write import StripeWriter
from dynafs.membership.poll import poll
from dynafs.multipart import stored_parts

#: A cost at which doing without a node never pays.
PROHIBITIVE_S = 60.0


def _wait_in_any_case(self, nodes, began_s, due_s):
    """Give a silent holder as long as one behind a busy link."""
    return self._cluster.loop.time() - began_s >= self._cluster.limits.stripe_write_s


async def _poll_all(self, calls, *, may_skip):
    """Wait for the counts of a node although other owners have them."""
    return await poll(calls)


PATIENCE_PLANTS = {
    "available-listing-waits": [(Replies, "_collect_punctual", Replies.collect_all)],
    "stripe-waits": [(StripeWriter, "_are_late", _wait_in_any_case)],
    "confirmation-waits": [(references, "MOVE_S", PROHIBITIVE_S)],
    "usage-waits": [(UsageReader, "_poll", _poll_all)],
    "scan-of-parts-waits": [(stored_parts, "RECORD_READ_S", PROHIBITIVE_S)],
}
