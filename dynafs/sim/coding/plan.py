"""Random plans with an erasure code: the clients and faults of other plans, on machines with zones."""

import random
from dataclasses import replace

import msgspec

from dynafs.sim.coding.survival import W_MIN
from dynafs.sim.environment.caps import CODING_CAPS
from dynafs.sim.environment.options import draw_options
from dynafs.sim.plan import PASSING, ChangeKind, Fault, Plan, RingChange, Step, draw_fault, draw_short_plan
from dynafs.sim.versions.plan import LOSSES, draw_versioned_plan

#: (the zone of each founder, of each node that may join)
LAYOUTS = (
    ("abc", ""), ("abc", "d"), ("abc", "a"), ("abcabc", ""), ("abcabc", "d"), ("abcd", "e"), ("abcde", "f"),
    ("abcdefg", ""),
)  # fmt: skip
CHANGES: tuple[ChangeKind, ...] = ("join", "join", "leave", "replace", "weight", "zone", "cancel")
VERSIONED_EVERY = 3
#: A conversion begins so long after its ring change.
CONVERSION_AFTER_S = 2.0


def draw_coded_plan(seed: int) -> Plan:
    """Draw an experiment. While clients write, only one node loses data: W copies and records survive no more."""
    rng = random.Random(f"{seed} code")  # noqa: S311
    founders, others = rng.choice(LAYOUTS)
    zones = founders + others
    names = [f"n{i}" for i in range(1, len(zones) + 1)]
    if seed % VERSIONED_EVERY == 0:
        plan = draw_versioned_plan(seed, len(names))
    else:
        plan = draw_short_plan(draw_options(seed).with_nodes(len(names)))
    caps = plan.options.caps | {name: rng.randint(1, 3) for name in CODING_CAPS if plan.options.caps}
    options = replace(
        plan.options,
        zones=zones,
        founders=len(founders),
        w=max(plan.options.w, W_MIN),
        caps=caps,
        partitions=min(plan.options.partitions, 16),
        has_text=rng.random() < 0.25,
        network=replace(plan.options.network, lost=min(plan.options.network.lost, 0.01)),
    )
    clients = tuple(tuple(map(_adapted, steps)) for steps in plan.clients)
    end_s = max(step.at_s for steps in clients for step in steps)
    is_coded = rng.random() < 0.7
    changes = _draw_changes(rng, names[: len(founders)], end_s, is_coded=is_coded)
    moments = [
        rng.uniform(0, end_s),
        *(one.at_s + CONVERSION_AFTER_S if one.kind == "code" else one.at_s for one in changes),
    ]
    faults = [*plan.faults, *_draw_faults(rng, plan, dict(zip(names, zones, strict=True)), moments)]
    return msgspec.structs.replace(
        plan,
        options=options,
        clients=clients,
        faults=tuple(sorted(faults, key=lambda one: one.at_s)),
        buckets={name: (r, max(w, W_MIN)) for name, (r, w) in plan.buckets.items()},
        changes=changes,
        stock="stripes" if is_coded else "copies",
        has_last_loss=rng.random() < 0.3,
    )


def _adapted(step: Step) -> Step:
    """Make most small files large enough for a stripe, and let no write rely on one disk."""
    size_bytes = step.size_bytes + (1001 if 100 < step.size_bytes < 1000 else 0)
    return msgspec.structs.replace(step, size_bytes=size_bytes, w=step.w and max(step.w, W_MIN))


def _soon_after(rng: random.Random, moments: list[float]) -> float:
    return round(rng.choice(moments) + rng.expovariate(1 / 0.3), 3)


def _draw_faults(rng: random.Random, plan: Plan, zones: dict[str, str], moments: list[float]) -> list[Fault]:
    """Draw further damage, and outages of whole machines, just after some moments."""
    names = list(zones)
    victim = next((one.nodes[0] for one in plan.faults if one.kind not in PASSING), rng.choice(names))
    faults = [
        draw_fault(rng, kind, names, victim, _soon_after(rng, moments), 2.0)
        for kind in rng.choices((*LOSSES, "rot"), k=rng.choice([0, 1, 2]))
    ]
    for zone in rng.choices(list(zones.values()), k=rng.choice([0, 1, 2])):
        machine = tuple(name for name in names if zones[name] == zone)
        at_s = _soon_after(rng, moments)
        faults.append(Fault(at_s, rng.choice(["kill", "power_cut"]), machine, round(rng.expovariate(1 / 2.0), 3)))
    return faults


def _draw_changes(rng: random.Random, names: list[str], end_s: float, *, is_coded: bool) -> tuple[RingChange, ...]:
    """Switch the code up to three times, often in the middle of a conversion, among other changes."""
    changes = [
        RingChange(round(rng.uniform(0, end_s + 20), 3), kind, rng.choice(names))
        for kind in rng.choices(CHANGES, k=rng.choice([0, 1, 2, 4]))
    ]
    at_s = rng.uniform(0, end_s)
    for _ in range(rng.choice([0, 0, 1, 2, 3] if is_coded else [1, 1, 2, 3])):
        changes.append(RingChange(round(at_s, 3), "code", rng.choice(names)))
        at_s = _soon_after(rng, [at_s + CONVERSION_AFTER_S, at_s + 15])
    return tuple(sorted(changes, key=lambda one: one.at_s))
