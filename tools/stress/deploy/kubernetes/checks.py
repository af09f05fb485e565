"""The checks of the chart. They share one cluster, in which each gets a new release."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from tools.stress.deploy import builds
from tools.stress.deploy.kubernetes import maintenance, provisioning, upgrades, values
from tools.stress.deploy.kubernetes.cluster import new_cluster
from tools.stress.deploy.kubernetes.release import new_release
from tools.stress.deploy.sources import Sources

CHECKS = {
    "values": values.values,
    "install": upgrades.install,
    "drain": maintenance.drain,
    "scale": maintenance.scale,
    "lost-claim": maintenance.lost_claim,
    "dead-machine": maintenance.dead_machine,
    "upgrade": upgrades.upgrade,
    "hook": upgrades.hook,
    "apply": provisioning.apply,
    "single": upgrades.single,
    "encryption": upgrades.encryption,
}


@contextmanager
def platform(sources: Sources, names: list[str]) -> Iterator[Callable[[str], None]]:
    """Yield a function that runs the check with one of these names."""
    needed = [sources.tested, sources.earlier] if "upgrade" in names else [sources.tested]
    with new_cluster(sources.shared, [builds.image(source) for source in needed]) as cluster:

        def run_check(name: str) -> None:
            with new_release(cluster, sources) as release:
                CHECKS[name](release)

        yield run_check
