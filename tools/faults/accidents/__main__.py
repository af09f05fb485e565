"""Boot real nodes with a slip, undo it, and check that no object and no login was lost.

A case is named LAYOUT:TARGET:SLIP:REACH. In a pattern each part may have wildcards, and the last ones may be left out.

    tools/dev stress accidents                             # 20 drawn cases
    tools/dev stress accidents --draw 100 --seed 7
    tools/dev stress accidents --list three                # the cases of a layout
    tools/dev stress accidents 'three:*:*:all'             # every slip on all of its nodes
    tools/dev stress accidents index:ssd:empty:all --against 238b5a46

A line shows the status during the slip and after it, how many chunks some disk still has, and the broken rules.
tools/faults/accidents/__init__.py describes the layouts and rules.
"""

import argparse
import os
import random
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

from tools.checkout import ROOT, UnknownRevision, checked_out
from tools.faults.accidents.sandbox import Broken

DRAWN_BY_DEFAULT = 20
#: A case mostly waits.
JOBS_PER_CORE = 3


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="tools/dev stress accidents", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("patterns", nargs="*", metavar="PATTERN", help="the cases to run, or to draw from")
    add("--list", action="store_true", help="only print the names of the cases")
    add("--draw", type=positive, metavar="N", help="run this many of the cases")
    add("--seed", type=int, default=random.randrange(10_000), help="of the draw (default: random)")
    add("--against", metavar="REV", help="run the code of this commit, or of the checkout in this folder")
    add("--jobs", type=positive, default=JOBS_PER_CORE * len(os.sched_getaffinity(0)), help="cases at a time")
    add("--days", type=positive, default=30, help="running time during the slip, and again after it (default: 30)")
    add("--clean-stop", action="store_true", help="stop the nodes before the slip, instead of killing them")
    add("--logs", type=Path, metavar="FOLDER", help="for the logs and disks of failed cases (default: a new one)")
    add("--keep", action="store_true", help="keep the logs of passed cases too")
    return parser.parse_intermixed_args()


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"use at least 1, not {text}")
    return int(text)


def use_code(against: str | None, work: Path) -> None:
    """Choose the dynafs that this process imports, and with it the nodes that it forks."""
    source = Path(against).resolve() if against else ROOT
    if against and not (source / "dynafs/__main__.py").exists():
        source = checked_out(against, work / "checkout")
    # Only the product, since the checkout has tools and tests too.
    packages = work / "packages"
    packages.mkdir()
    (packages / "dynafs").symlink_to(source / "dynafs")
    sys.path.insert(0, str(packages))
    os.environ["PYTHONPATH"] = str(packages)


def main() -> int:
    options = parse()
    if not (options.patterns or options.draw or options.list):
        options.draw = DRAWN_BY_DEFAULT
    if options.draw:
        print(f"--draw {options.draw} --seed {options.seed}", file=sys.stderr)
    # Nodes refuse secrets that others can read.
    os.umask(0o077)
    options.logs = Path(options.logs or tempfile.mkdtemp(prefix="dynafs-accidents-")).resolve()
    try:
        with tempfile.TemporaryDirectory(prefix="dynafs-stores-") as work:
            use_code(options.against, Path(work))
            from tools.faults.accidents.runner import run  # noqa: PLC0415  it imports dynafs

            return 1 if run(options, Path(work)) else 0
    except (Broken, UnknownRevision) as error:
        print(f"accidents: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130
    finally:
        with suppress(OSError):  # it has logs
            options.logs.rmdir()


if __name__ == "__main__":
    sys.exit(main())
