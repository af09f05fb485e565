"""Bugs in transfers that run in batches."""

import asyncio

from dynafs.background.anti_entropy.job import AntiEntropy
from dynafs.background.anti_entropy.tree_descent import Descent
from dynafs.background.repair import transfer
from dynafs.background.resync import tree_pull
from dynafs.background.resync.fetch_queue import FetchQueue
from dynafs.background.resync.fill import Fill
from dynafs.cluster.coordinator import quorum_write
from dynafs.cluster.jobs.cluster_throttle import ClusterThrottle
from dynafs.cluster.jobs.throttle import Throttle, _Kind
from dynafs.cluster.jobs.window import Window
from dynafs.cluster.replica.fence import Fence
from dynafs.core.ring import LEAF_COUNT
from dynafs.errors import Promised

_run, _take_turns, _find = Window.run, tree_pull._take_turns, Descent.find
_pull_in_order, _fill_all = tree_pull.TreePull._pull_in_order, Fill._fill_all


def _rare_requests(_kind, _now_s):
    """Judge a delay without regard to the number of requests."""
    return 0.0


async def _run_without_waiting(self, job, *batch):
    """Take a batch for done soon after its moves have started."""
    running = asyncio.ensure_future(_run(self, job, *batch))
    await asyncio.wait([running], timeout=0.05)
    return []


async def _run_without_failures(self, job, *batch):
    """Take a move that has failed for done."""
    await _run(self, job, *batch)
    return []


def _ask_one_source(holders):
    """Give up an item if its first source does not deliver."""
    turns = _take_turns(holders)
    for nodes in holders.values():
        nodes.clear()
    return turns


def _ask_no_peers(self):
    """Give way to this node's clients only."""


async def _never_wait(self, job):
    """Compare all trees whenever a refilling node is asked again."""
    return False


async def _all_still_refill(self, job, kind, nodes):
    """Miss the end of a refill."""
    return nodes


def _take_for_real(error):
    """Send no copy to an owner that has lost its promises."""
    return Promised(0)


async def _compare_all_first(self, count):
    """Copy nothing before the whole tree is compared."""
    return await _find(self, LEAF_COUNT)


async def _share_with_new_owners(self):
    """Compare partitions with an owner that is pulling them."""
    view, me = self._cluster.view, self._cluster.me
    owned = [one for one in range(view.partition_count) if me in view.owners_of(one)]
    peers = filter(self._cluster.is_up, self._cluster.others)
    return {node: [one for one in owned if node in view.owners_of(one)] for node in peers}


def _ignore_the_soft_mark(*_):
    """Take what a ring change brings until the disk is full."""


def _queue_nothing(self, count, part):
    """Fetch all pieces in the order of their hashes."""
    return count


async def _compare_once(self, sources):
    """Take the end of the queue for the end of the pull."""
    await _pull_in_order(self, sources)
    return False


async def _list_once(self, partitions, queue):
    """Take the end of the queue for the end of the fill."""
    if queue is not None:
        await _fill_all(self, partitions, queue)


TRANSFER_PLANTS = {
    "refill-in-hash-order": [(FetchQueue, "split", _queue_nothing)],
    "pull-trusts-its-queue": [(tree_pull.TreePull, "_pull_in_order", _compare_once)],
    "fill-trusts-its-queue": [(Fill, "_fill_all", _list_once)],
    "pull-to-the-hard-mark": [(transfer, "check_gain", _ignore_the_soft_mark)],
    "repair-to-the-hard-mark": [(Fence, "check_room_for_repair", _ignore_the_soft_mark)],
    "batch-done-before-durable": [(Window, "run", _run_without_waiting)],
    "failed-move-counted": [(Window, "run", _run_without_failures)],
    "one-source-asked": [(tree_pull, "_take_turns", _ask_one_source)],
    "clients-of-sources-ignored": [(ClusterThrottle, "_ask_peers", _ask_no_peers)],
    "trees-compared-throughout-refill": [(AntiEntropy, "_may_wait", _never_wait)],
    "end-of-refill-missed": [(AntiEntropy, "_refilling_among", _all_still_refill)],
    "wiped-owner-left-behind": [(quorum_write, "promise_in", _take_for_real)],
    "compared-before-copying": [(Descent, "find", _compare_all_first)],
    "least-share-ignored": [(ClusterThrottle, "repair_share", ClusterThrottle.share)],
    "repair-yields-to-quick-clients": [(Throttle, "repair_share", Throttle.share)],
    "heavy-load-taken-for-light": [(_Kind, "in_flight", _rare_requests)],
    "pull-done-twice": [(AntiEntropy, "_shared", _share_with_new_owners)],
}
