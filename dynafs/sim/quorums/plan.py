"""Random plans with any N, R and W, in which operators change the quorums of buckets."""

import random
from dataclasses import replace

import msgspec

from dynafs.core.quorum import majority_of
from dynafs.sim.environment.options import draw_options
from dynafs.sim.plan import PASSING, Plan, Step, draw_short_plan
from dynafs.sim.quorums.settings import accepted_numbers

#: The share of all plain random plans that are of this kind.
SHARE = 0.25


def has_any_quorums(seed: int) -> bool:
    """Return whether the plain random plan of a seed is of this kind."""
    return random.Random(f"{seed} any quorums").random() < SHARE  # noqa: S311


def draw_quorum_plan(seed: int) -> Plan:
    """Draw an experiment."""
    rng = random.Random(f"{seed} quorums")  # noqa: S311
    n = rng.choice([2, 3, 3, 5])
    strong = accepted_numbers(n)
    loose = accepted_numbers(n, is_available=True)
    r, w = rng.choice(strong) if rng.random() < 0.3 else (majority_of(n), majority_of(n))
    options = replace(draw_options(seed).with_nodes(n + rng.choice([0, 1, 1, 2])), n=n, r=r, w=w)
    numbers = {name: rng.choice(strong) for name in ("plain", "other")}
    plan = draw_short_plan(options, numbers | {name: rng.choice(loose) for name in ("loose", "both")})
    end_s = max(step.at_s for steps in plan.clients for step in steps)
    # A write that one disk has confirmed need not survive the loss of that disk.
    least = 2 if any(fault.kind not in PASSING for fault in plan.faults) else 1

    def change(at_s: float) -> Step:
        bucket = rng.choice(["plain", *(name for name in plan.buckets if name not in ("passing", "aging"))])
        r, w = rng.choice([one for one in (loose if bucket in plan.available else strong) if one[1] >= least])
        return Step(round(at_s, 3), "quorum", f"n{rng.randint(1, options.nodes)}", bucket, r=r, w=w)

    operators = [tuple(map(change, sorted(rng.uniform(0, end_s) for _ in range(4)))) for _ in range(rng.randrange(3))]
    return msgspec.structs.replace(plan, clients=(*plan.clients, *operators))
