"""Run the model: `tools/dev sim absence --seeds 100000`, or `--plant NAME` to break a rule."""

import argparse
import sys
from collections import Counter

from tests.suites.model.absence.plots import PLANTS, SPARE
from tests.suites.model.absence.run import plot_of, violation


def main() -> int:
    """Run seeds until one breaks a guarantee. Return the exit code."""
    parser = argparse.ArgumentParser(prog="tools/dev sim absence", description="Check the model of absent members.")
    parser.add_argument("--seeds", type=int, default=10_000, help="how many histories")
    parser.add_argument("--first", type=int, default=0, metavar="SEED", help="the first seed")
    parser.add_argument("--plant", choices=sorted(PLANTS), help="break a rule; the search should fail")
    parser.add_argument("--without", choices=SPARE, nargs="+", default=(), help="leave out rules that seem spare")
    arguments, seen = parser.parse_args(), Counter[str]()
    left_out = "+".join((arguments.plant or "", *arguments.without))
    for seed in range(arguments.first, arguments.first + arguments.seeds):
        if broken := violation(seed, seen, left_out, PLANTS.get(arguments.plant, plot_of(seed))):
            print(f"seed {seed}: {broken}")
            return 1
    print("no violation;", ", ".join(f"{name}: {number}" for name, number in sorted(seen.items())))
    return 0


if __name__ == "__main__":
    sys.exit(main())
