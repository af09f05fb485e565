"""The protections of the whole cluster in a spec. One that cannot be restored gets a warning with advice."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import NamedTuple

from msgspec import UNSET, UnsetType

from dynafs.admin.provisioning.plan import Plan, Step
from dynafs.api.spec import ClusterSpec, SpecChange
from dynafs.core.ring.transition import RingState


class ClusterSwitches(NamedTuple):
    """What `admin` does for the commands of the same purpose."""

    encrypt_all: Callable[[], Awaitable[None]]
    set_healing: Callable[[bool], Awaitable[None]]


def export_cluster(state: RingState) -> ClusterSpec | UnsetType:
    """Return what operators have chosen for the cluster, UNSET if that is nothing."""
    keys = state.store_keys
    spec = ClusterSpec(
        encryption=UNSET if not keys.current_id else "all" if keys.is_for_all else "on",
        self_healing=UNSET if state.is_healing is None else state.is_healing,
    )
    return UNSET if spec == ClusterSpec() else spec


def plan_cluster(plan: Plan, switches: ClusterSwitches) -> None:
    """Add the steps for the cluster. They come first, so that no restored key can store a plain object."""
    if (wanted := plan.spec.cluster) is UNSET:
        return
    current = export_cluster(plan.catalog.cluster.view.state) or ClusterSpec()
    if wanted.encryption not in (UNSET, current.encryption):
        _plan_encryption(plan, switches, current, for_all=wanted.encryption == "all")
    if wanted.self_healing is not UNSET and wanted.self_healing != current.self_healing:
        before = None if current.self_healing is UNSET else current.self_healing
        at = ("cluster", "self_healing")
        change = SpecChange("add" if before is None else "change", at, before, wanted.self_healing)
        plan.steps.append(Step([change], partial(switches.set_healing, wanted.self_healing)))


def _plan_encryption(plan: Plan, switches: ClusterSwitches, current: ClusterSpec, *, for_all: bool) -> None:
    at = ("cluster", "encryption")
    if current.encryption is UNSET:
        # Only an operator can confirm that a copy of the master key is saved.
        plan.leave_out(
            at,
            "encryption is off here, so objects would be stored unencrypted. Before you upload any, start the nodes "
            f"with a master key and run `dynafs encryption on{' --all' if for_all else ''}`",
        )
    elif for_all:
        plan.steps.append(Step([SpecChange("change", at, "on", "all")], switches.encrypt_all))
    else:
        plan.warn(at, 'stays "all"; to allow unencrypted objects, run `dynafs encryption on --no-all`')
