"""The page of log events, from the catalogue and the calls that log them."""

import ast
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import dynafs
from dynafs.local.observe.events import CATALOGUE
from tools.reference.markdown import code, page, sentence, table

SOURCE = "dynafs/local/observe/events.py"
#: {function or method that logs: level}
LEVELS = {"debug": "debug", "info": "info", "warning": "warning", "error": "error", "exception": "error"}
LEVELS["log_bug"] = "error"
#: In the order of their weight.
HEAVIEST = ["error", "warning", "info", "debug"]
INTRODUCTION = """
A node logs to standard error: lines for people on a terminal, JSON lines otherwise (`log.format`). Each line has the
time, the level, the node and the event's name; the fields are listed here.

`error` means that data or an invariant is at risk, and `warning` that something is degraded and handled.
`dynafs status` reports those that put objects at risk. With `log.level = "debug"`, each request adds a line.
"""


def events_page() -> str:
    """Return the page."""
    levels: defaultdict[str, set[str]] = defaultdict(set)
    fields: defaultdict[str, set[str]] = defaultdict(set)
    for event, level, names in _logged():
        levels[event].add(level)
        fields[event] |= names
    rows = [
        (
            code(event),
            ", ".join(sorted(levels[event], key=HEAVIEST.index)),
            sentence(text.removesuffix(" (debug)")),
            ", ".join(map(code, sorted(fields[event]))),
        )
        for event, text in sorted(CATALOGUE.items())
    ]
    return page("Log events", SOURCE, INTRODUCTION, table(["event", "level", "what happened", "fields"], rows))


def _logged() -> Iterator[tuple[str, str, set[str]]]:
    """Yield (event, level, names of its fields) for each call that logs one."""
    for path in sorted(Path(dynafs.__file__).parent.rglob("*.py")):
        text = path.read_text()
        if CATALOGUE.keys().isdisjoint(text.split('"')):
            continue
        for call in ast.walk(ast.parse(text)):
            if not isinstance(call, ast.Call) or not call.args or not isinstance(call.args[0], ast.Constant):
                continue
            name = getattr(call.func, "attr", getattr(call.func, "id", ""))
            if name in LEVELS and call.args[0].value in CATALOGUE:
                yield call.args[0].value, LEVELS[name], {one.arg for one in call.keywords if one.arg} - {"exc_info"}
