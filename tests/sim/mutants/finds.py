"""The run that finds each planted bug, kept in `finds.toml` so that tests need not search for it."""

import json
import tomllib
from pathlib import Path

import msgspec

from dynafs.sim.planting import FailsUnplanted
from dynafs.sim.sweep import Workload, run_seed

PATH = Path(__file__).with_name("finds.toml")
SEEDS_MAX = 200
HEADER = """\
# The seed and the checker that find each planted bug; without a scenario, the seed is that of a random plan.
# tools/dev sim --record --plant NAME [--scenario NAME] adds a line; tools/dev sim --record renews outdated seeds.
"""


class Find(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    scenario: str | None = None
    seed: int | None = None
    checker: str | None = None
    #: the option of the random plans, such as --majorities
    workload: str = ""

    @property
    def run_name(self):
        """Names the run in the ids of tests. That of a scenario's seed 0 is the scenario's own name."""
        if self.scenario and not self.seed:
            return self.scenario
        return f"{self.scenario or self.workload.removeprefix('--') or 'plan'}-seed-{self.seed}"

    @property
    def command(self):
        """Repeats the run without the bug."""
        choice = f"--scenario {self.scenario}" if self.scenario else self.workload
        return " ".join(filter(None, ("tools/dev sim", choice, f"--seed {self.seed}")))

    def run(self, seed, plant):
        return run_seed(seed, self.scenario, plant, workload=Workload(self.workload and f" {self.workload}"))


def recorded():
    """Return {planted bug: Find}."""
    return msgspec.convert(tomllib.loads(PATH.read_text()), dict[str, Find])


def find(plant, known):
    """Return the run in which the known checker finds a bug, None if there is none. Any change to the order of
    messages can outdate a seed, so other seeds are tried after the known one.

    Raises FailsUnplanted instead of trying the next seed, which would hide a real failure.
    """
    for seed in dict.fromkeys([known.seed or 0, *range(SEEDS_MAX)]):
        outcome = known.run(seed, plant)
        if outcome.failure and known.checker in (None, outcome.checker):
            found = Find(known.scenario, seed, outcome.checker, known.workload)
            if failure := found.run(seed, None).failure:
                raise FailsUnplanted(found.command, failure)
            return found, outcome.failure
    return None


def record(plant, scenario, *, is_new, workload=""):
    """Find a bug and write down how; return the failure, empty if there was none. is_new: any checker may find it."""
    known = recorded().get(plant, Find())
    if is_new:
        known = (
            Find(scenario, workload=workload) if scenario or workload else Find(known.scenario, workload=known.workload)
        )
    found = find(plant, known)
    if found is None:
        return ""
    finds = sorted((recorded() | {plant: found[0]}).items())
    PATH.write_text(HEADER + "".join(f"{name} = {{ {_fields(one)} }}\n" for name, one in finds))
    return found[1]


def _fields(one):
    return ", ".join(f"{name} = {json.dumps(value)}" for name, value in msgspec.to_builtins(one).items())
