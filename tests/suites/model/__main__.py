"""Run the model: `tools/dev sim model --minutes 5`, `--plant NAME` to break a rule, `--seed N` for one history."""

import argparse
import sys
import time
from collections import Counter
from itertools import count

from dynafs.sim.checks.linearizability import is_linearizable
from tests.suites.model.owner import PLANTS, planted
from tests.suites.model.run import Run


def main() -> int:
    """Run seeds until the time is over or a history breaks the register. Return the exit code."""
    parser = argparse.ArgumentParser(prog="tools/dev sim model", description="Check the record protocol's model.")
    parser.add_argument("--minutes", type=float, default=1.0, help="how long to search")
    parser.add_argument("--first", type=int, default=0, metavar="SEED", help="the first seed")
    parser.add_argument("--seed", type=int, help="run this seed only and show its history")
    parser.add_argument("--ring", action="store_true", help="with --seed: let the ring change")
    parser.add_argument("--copies", action="store_true", help="raise N in every history")
    parser.add_argument("--quorums", action="store_true", help="any R and W, which change, in every history")
    parser.add_argument("--plant", choices=sorted(PLANTS), help="break a rule; the search should fail")
    arguments = parser.parse_args()
    planted.update([arguments.plant] if arguments.plant else [])
    if arguments.seed is not None:
        return _show(arguments.seed, is_moving=arguments.ring, is_raising=arguments.copies, is_tuned=arguments.quorums)
    deadline_s, counts = time.monotonic() + 60 * arguments.minutes, Counter[str]()
    tuned = [" --quorums", " --quorums --ring"]
    options = tuned if arguments.quorums else ["", " --ring", " --copies", *tuned]
    options = [" --copies"] if arguments.copies else options
    for number in count():
        seed, option = arguments.first + number // len(options), options[number % len(options)]
        kind = {"is_moving": "--ring" in option, "is_raising": "--copies" in option, "is_tuned": "--quorums" in option}
        run = Run(seed, **kind)
        if not is_linearizable(run.history()):
            print(f"--seed {seed}{option}: no order explains what clients saw")
            return _show(seed, **kind)
        counts["histories"] += 1
        counts.update(f"{one.plan.kind} {one.result.what}" for one in run.seen)
        if time.monotonic() > deadline_s:
            break
    print("no violation;", ", ".join(f"{name}: {number}" for name, number in sorted(counts.items())))
    return 0


def _show(seed: int, *, is_moving: bool, is_raising: bool, is_tuned: bool) -> int:
    run = Run(seed, is_moving=is_moving, is_raising=is_raising, is_tuned=is_tuned)
    history = run.history()
    print(run.profile)
    for operation in history:
        print(operation)
    return 0 if is_linearizable(history) else 1


if __name__ == "__main__":
    sys.exit(main())
