"""Bugs in waits that depend on other settings, or on those of other nodes."""

from collections.abc import Callable
from typing import Any

from dynafs.background.resync.refill import Refill
from dynafs.config.time_limits import TimeLimits
from dynafs.local.peers.announced_limits import AnnouncedLimits

_set_peers = TimeLimits.set_peers


def _ignore_peers(self, peers) -> None:
    """Wait by this node's own settings."""
    _set_peers(self, ())


def _tell_own_only(self):
    """Tell no peer about the limits of others."""
    return (self.limits.own,)


def _pull_when_up(self, node) -> bool:
    """Overlook a longer timeout that becomes known after the first wait."""
    return node not in self._disk.pulled and self._cluster.is_up(node)


@property
def _own_wait(self):
    """Refill a lost disk after this node's own timeouts."""
    return self.decided_s


@property
def _own_attempt(self):
    """Take another node's attempt for ended after this node's own timeouts."""
    return 6 * self.request_s


@property
def _fixed_intent(self):
    """Give up an intent after two minutes, whatever the timeouts."""
    return 120.0


@property
def _plain_grace(self):
    """Collect an unreleased reference after a grace that is shorter than a lease."""
    return self.grace_s


TIME_LIMIT_PLANTS: dict[str, list[tuple[type, str, Callable[..., Any] | property]]] = {
    "own-timeout-only": [(TimeLimits, "after_loss_s", _own_wait)],
    "limits-not-passed-on": [(AnnouncedLimits, "for_hello", _tell_own_only)],
    "late-timeout-overlooked": [(Refill, "_can_pull", _pull_when_up)],
    "attempt-by-own-timeout": [(TimeLimits, "attempt_s", _own_attempt)],
    "intent-of-fixed-age": [(TimeLimits, "intent_s", _fixed_intent)],
    "own-lease-only": [(TimeLimits, "set_peers", _ignore_peers)],
    "grace-shorter-than-lease": [(TimeLimits, "unreleased_grace_s", _plain_grace)],
}
