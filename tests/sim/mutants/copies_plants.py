"""Bugs in raising the number of copies."""

from dataclasses import astuple, replace

from dynafs.catalog.buckets import Buckets
from dynafs.healing.tree_pull import TreePull
from dynafs.membership import RingRegister
from dynafs.quorum import QuorumPolicy
from dynafs.rebalance.rebalancer import Rebalancer

_quorum, _quorums, _take_record = Buckets.quorum, Rebalancer._quorums, TreePull._take_record


def _keep_numbers(self, n):
    """Apply the R and W that were chosen for the old N to the new one."""
    return replace(self, n=n)


class _Fixed(QuorumPolicy):
    at = _keep_numbers


def _fix_at_start(self, *arguments, **options):
    """Keep the R and W of the ring in which a request began."""
    return _Fixed(*astuple(_quorum(self, *arguments, **options).at(self._cluster.view.n)))


async def _sources_by_new_ring(self, state):
    """Count the sources of a pull by the quorums of the new ring."""
    return (await _quorums(self, state))[0], (await self._policies.in_use()).sources(state.newest.n)


async def _last_step_by_new_r(self, state):
    """Count the old owners that may still serve a read by the R of the new ring."""
    return (await self._policies.in_use()).least_r(state.newest.n), (await _quorums(self, state))[1]


async def _pull_files_only(self, node, entry, outcome):
    """Give no new copies to the records that the cluster keeps for itself."""
    return 0 if entry.item.startswith(b".") else await _take_record(self, node, entry, outcome)


def _ignore_later_ring(self, me, by, version):
    """Answer for the founder's lost disk as a new cluster of one."""


COPIES_PLANTS = {
    "empty-founder-answers": [(RingRegister, "note_later_ring", _ignore_later_ring)],
    "old-numbers-kept": [(QuorumPolicy, "at", _keep_numbers)],
    "numbers-fixed-at-start": [(Buckets, "quorum", _fix_at_start)],
    "sources-by-new-ring": [(Rebalancer, "_quorums", _sources_by_new_ring)],
    "last-step-by-new-r": [(Rebalancer, "_quorums", _last_step_by_new_r)],
    "own-records-not-pulled": [(TreePull, "_take_record", _pull_files_only)],
}
