"""Boot real nodes with a slip, undo it, and check that no object and no login was lost.

A case is named LAYOUT:TARGET:SLIP:REACH. In a pattern each part may have wildcards, and the last ones may be left out.

    tools/dev stress accidents                             # 20 drawn cases
    tools/dev stress accidents --draw 100 --seed 7
    tools/dev stress accidents --list three                # the cases of a layout
    tools/dev stress accidents 'three:*:*:all'             # every slip on all of its nodes
    tools/dev stress accidents index:ssd:empty:all --against 238b5a46
    tools/dev stress accidents four:upkeep                 # no slip: it must end healthy, and free deleted data
    tools/dev stress accidents '*:upkeep:restart:all' --upgrade-from 56bed286

A line shows the status during the slip and after it, how many chunks some disk still has, and the broken rules.
tools/stress/accidents/__init__.py describes the layouts and rules.
"""

import argparse
import os
import pickle
import random
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from multiprocessing import get_context
from pathlib import Path

from tools.checkout import ROOT, UnknownRevision, checked_out
from tools.stress.accidents.sandbox import Broken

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
    add("--upgrade-from", metavar="REV", help="prepare the stores with the code of this commit or checkout")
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
    work.mkdir()
    source = Path(against).resolve() if against else ROOT
    if against and not (source / "dynafs/__main__.py").exists():
        source = checked_out(against, work / "checkout")
    # Only the product, since the checkout has tools and tests too.
    packages = work / "packages"
    packages.mkdir()
    (packages / "dynafs").symlink_to(source / "dynafs")
    sys.path.insert(0, str(packages))
    os.environ["PYTHONPATH"] = str(packages)


def prepare_with(revision: str, options: argparse.Namespace, work: Path) -> bytes:
    """Return the stores pickled, because loading them imports dynafs."""
    use_code(revision, work / "earlier-code")
    from tools.stress.accidents.runner import prepare_stores  # noqa: PLC0415  it imports dynafs

    return pickle.dumps(prepare_stores(options, work))


def count_failures(options: argparse.Namespace, work: Path) -> int:
    earlier = b""
    if options.upgrade_from:
        # A process can import only one dynafs.
        with ProcessPoolExecutor(1, get_context("fork")) as other:
            earlier = other.submit(prepare_with, options.upgrade_from, options, work).result()
    use_code(options.against, work / "code")
    from tools.stress.accidents.runner import prepare_stores, run  # noqa: PLC0415  it imports dynafs

    return run(options, pickle.loads(earlier) if earlier else prepare_stores(options, work))


def main() -> int:
    options = parse()
    if not (options.patterns or options.draw or options.list):
        options.draw = DRAWN_BY_DEFAULT
    options.patterns = options.patterns or ["*"]
    if options.draw:
        print(f"--draw {options.draw} --seed {options.seed}", file=sys.stderr)
    # Nodes refuse secrets that others can read.
    os.umask(0o077)
    options.logs = Path(options.logs or tempfile.mkdtemp(prefix="dynafs-accidents-")).resolve()
    try:
        with tempfile.TemporaryDirectory(prefix="dynafs-stores-") as work:
            return 1 if count_failures(options, Path(work)) else 0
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
