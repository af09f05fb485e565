"""Prepares the stores, runs the chosen cases, and prints a line for each."""

import shutil
import time
from argparse import Namespace
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from tools.stress.accidents.cases import Case, cases_of, draw, matches
from tools.stress.accidents.layouts import LAYOUTS
from tools.stress.accidents.outcome import Outcome
from tools.stress.accidents.preparation import Store, prepare
from tools.stress.accidents.processes import preload
from tools.stress.accidents.sandbox import Broken, run_each
from tools.stress.accidents.trial import Trial
from tools.stress.accidents.upkeep import Upkeep
from tools.stress.accidents.upkeep_trial import run_upkeep


def prepare_stores(options: Namespace, work: Path) -> list[Store]:
    """Raises Broken."""
    preload()
    layouts = [layout for layout in LAYOUTS if any(matches(layout.name, one) for one in options.patterns)]
    stores = []
    # All must end before an error leads to the removal of their folder.
    results = list(run_each(partial(prepare, work, stops_cleanly=options.clean_stop), layouts, options.jobs))
    for layout, store in results:
        if isinstance(store, Broken):
            raise Broken(f"the layout {layout.name} cannot be prepared: {store}")
        stores.append(store)
    return stores


def run(options: Namespace, stores: Sequence[Store]) -> int:
    """Return the number of failed cases. Raises Broken."""
    preload()
    cases = _choose(options, stores)
    if options.list:
        print(*(case.name for case in cases), sep="\n")
        return 0
    return _run_cases(cases, options, options.logs)


def _choose(options: Namespace, stores: Sequence[Store]) -> list[Case]:
    cases = [case for store in stores for case in cases_of(store, options.patterns)]
    chosen: dict[str, Case] = {}
    for pattern in options.patterns:
        matching = {case.name: case for case in cases if matches(case.name, pattern)}
        if not matching:
            raise Broken(f"no case matches {pattern}; --list prints the names")
        chosen |= sorted(matching.items())
    return draw(cases, options.draw, options.seed) if options.draw else list(chosen.values())


def _run_cases(cases: Sequence[Case], options: Namespace, logs: Path) -> int:
    def folder_of(case: Case) -> Path:
        return logs / case.name.replace("/", "+").replace(":", "_")

    def run_case(case: Case) -> Outcome:
        shutil.rmtree(folder_of(case), ignore_errors=True)
        if isinstance(case.slip, Upkeep):
            return run_upkeep(case.slip, case.places, folder_of(case))
        return Trial(case, folder_of(case), options.days).run()

    began_s = time.monotonic()
    failed_count = 0
    for case, outcome in run_each(run_case, cases, options.jobs):
        if isinstance(outcome, Broken) or outcome.findings:
            failed_count += 1
            print(f"FAIL {case.name}  {_in_words(outcome)}  {folder_of(case)}", flush=True)
        else:
            print(f"ok   {case.name}  {_in_words(outcome)}", flush=True)
            if not options.keep:
                shutil.rmtree(folder_of(case))
    print(f"{len(cases) - failed_count} of {len(cases)} cases passed in {time.monotonic() - began_s:.0f} s")
    return failed_count


def _in_words(outcome: Outcome | Broken) -> str:
    if isinstance(outcome, Broken):
        return f"could not run: {outcome}"
    summary = f"{', then '.join(outcome.states.values())}; {outcome.kept_count} of {outcome.chunk_count} chunks kept"
    return " | ".join([summary, *(f"{rule} ({stage}): {text}" for (rule, stage), text in outcome.findings.items())])
