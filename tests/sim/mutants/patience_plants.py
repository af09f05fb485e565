"""Bugs that make a request wait for one failing node, or go on without one that it needs."""

from dynafs.cluster.coordinator.records import ReplicatedRecords
from dynafs.cluster.coordinator.stripes.presence import Presence
from dynafs.cluster.coordinator.stripes.read import _Fetch
from dynafs.cluster.coordinator.stripes.write import StripeWriter
from dynafs.cluster.membership.poll import poll
from dynafs.objects.catalog import row_pages
from dynafs.objects.catalog.page_round import Replies
from dynafs.objects.catalog.usage import UsageReader
from dynafs.objects.contents import references
from dynafs.objects.multipart import stored_parts

#: A cost at which doing without a node never pays.
PROHIBITIVE_S = 60.0

_fetch_whole = ReplicatedRecords._fetch_whole


def _wait_in_any_case(self, nodes, began_s, due_s):
    """Give a silent holder as long as one behind a busy link."""
    return self._cluster.loop.time() - began_s >= self._cluster.limits.stripe_write_s


async def _poll_all(self, calls, *, may_skip):
    """Wait for the counts of a node although other owners have them."""
    return await poll(calls)


async def _insist_on_the_record(self, fold, key, nodes, *, may_skip):
    """Wait for the owner that has sent the digest."""
    await _fetch_whole(self, fold, key, nodes, may_skip=False)


def _take_any_slot(self):
    """Ask a late holder for its other fragment."""
    return self._untried.pop(0)


def _lacks_nothing(self):
    """Take a holder's silence for a confirmation."""
    return not self.lacking


def _do_without_any_node(self, nodes):
    """List without a late node, whatever W is."""
    return len(nodes) >= len(self.view.nodes) - 1


PATIENCE_PLANTS = {
    "whole-record-waits": [(ReplicatedRecords, "_fetch_whole", _insist_on_the_record)],
    "missing-rows-wait": [(row_pages, "RECORD_READ_S", PROHIBITIVE_S)],
    "late-holder-asked-twice": [(_Fetch, "_take_untried", _take_any_slot)],
    "late-holder-confirms": [(Presence, "is_complete", property(_lacks_nothing))],
    "listing-skips-the-only-record": [(Replies, "_cover_sloppy_writes", _do_without_any_node)],
    "available-listing-waits": [(Replies, "_collect_punctual", Replies.collect_all)],
    "stripe-waits": [(StripeWriter, "_are_late", _wait_in_any_case)],
    "confirmation-waits": [(references, "MOVE_S", PROHIBITIVE_S)],
    "usage-waits": [(UsageReader, "_poll", _poll_all)],
    "scan-of-parts-waits": [(stored_parts, "RECORD_READ_S", PROHIBITIVE_S)],
}
