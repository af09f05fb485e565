"""The erasure code in words, for plans and the status of the ring."""

from dynafs.api.operating.coding import CodeStatus, PlannedCode, Tolerance
from dynafs.cli.operating.progress import duration_in_words
from dynafs.cli.output import human_size
from dynafs.cli.terminal import out


def tolerance_in_words(found: Tolerance) -> str:
    """Return something like "any 1 zone, any 1 machine, any 2 disks"."""
    counts = {"zone": found.zones, "machine": found.machines, "disk": found.disks}
    return ", ".join(
        f"any {count} {kind}{'s' * (count > 1)}" if count else f"no {kind}" for kind, count in counts.items()
    )


def print_planned_code(found: PlannedCode) -> None:
    """Print what the cluster survives before and after a plan, and what the code saves."""
    out.say("all data survives the loss of")
    out.say(f"  now:  {tolerance_in_words(found.survives_before)}")
    out.say(f"  then: {tolerance_in_words(found.survives)}")
    for effect in found.effects:
        out.say(effect)


def conversion_in_words(found: CodeStatus) -> str:
    """Return how far the conversion is, and what it waits for."""
    if found.is_converted:
        return "the conversion is finished"
    left = "not counted yet" if found.left_bytes is None else f"{human_size(found.left_bytes)} left"
    time = "" if found.left_s is None else f", about {duration_in_words(found.left_s)}"
    return "; ".join([f"converting to {'fragments' if found.code else 'whole copies'}: {left}{time}", *found.waits])
