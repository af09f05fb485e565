"""Run the model: `tools/dev sim erasure --seeds 5000`, or `--plant NAME` to break a rule."""

import argparse
import sys
from collections import Counter

from tests.suites.model.erasure.run import PLANTS, violation


def main() -> int:
    """Run seeds until one breaks a guarantee. Return the exit code."""
    parser = argparse.ArgumentParser(prog="tools/dev sim erasure", description="Check the model of erasure coding.")
    parser.add_argument("--seeds", type=int, default=600, help="how many histories")
    parser.add_argument("--first", type=int, default=0, metavar="SEED", help="the first seed")
    parser.add_argument("--plant", choices=sorted(PLANTS), help="break a rule; the search should fail")
    arguments, seen = parser.parse_args(), Counter[str]()
    for seed in range(arguments.first, arguments.first + arguments.seeds):
        if broken := violation(seed, seen, arguments.plant or ""):
            print(f"seed {seed}: {broken}")
            return 1
    print("no violation;", ", ".join(f"{name}: {number}" for name, number in sorted(seen.items())))
    return 0


if __name__ == "__main__":
    sys.exit(main())
