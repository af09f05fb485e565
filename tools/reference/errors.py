"""The page of errors, from the tree in dynafs/errors."""

from collections.abc import Iterator

from dynafs import errors
from dynafs.http.errors import STATUS
from tools.reference.markdown import code, page, prose, table

SOURCE = "dynafs/errors/"
#: {module of the tree: heading}
GROUPS = {
    "requests": "Requests",
    "access": "Access",
    "quorum": "Quorums",
    "store": "One node's disk",
    "ring": "Changes of the ring",
    "peers": "Between nodes",
    "client": "In the Python client and the command",
    "config": "Settings",
}
INTRODUCTION = """
Every error has a stable `code`. Over HTTP it comes as JSON, with what a program needs to act on it beside the three
fields that are always there:

    {"error": {"code": "not_found", "message": "object not found: demo/a.txt", "retryable": false, "what": "file", ...}}

`retryable` means that the same request may succeed later without a change. In Python the errors are classes of
`dynafs.errors`, which share `DynafsError`, `code`, `retryable` and `evidence`. Errors without a status occur inside a
node or a client; where one reaches HTTP after all, it is a 500.
"""


def errors_page() -> str:
    """Return the page."""
    kinds = list(_below(errors.DynafsError))
    modules = dict.fromkeys(one.__module__.rpartition(".")[2] for one in kinds)
    order = [*GROUPS, *(name for name in modules if name not in GROUPS)]
    parts = [_group(name, [one for one in kinds if one.__module__.endswith(f".{name}")]) for name in order]
    return page("Errors", SOURCE, INTRODUCTION, *parts)


def _group(module: str, kinds: list[type[errors.DynafsError]]) -> str:
    rows = [
        (code(one.code), _status(one), "yes" if one.retryable else "", code(one.__name__), prose(str(one.__doc__)))
        for one in kinds
    ]
    heading = GROUPS.get(module, module.replace("_", " ").capitalize())
    return f"## {heading}\n\n" + table(["code", "status", "retryable", "class", "meaning"], rows)


def _status(kind: type[errors.DynafsError]) -> str:
    return next((str(STATUS[one]) for one in kind.__mro__ if one in STATUS), "")


def _below(kind: type[errors.DynafsError]) -> Iterator[type[errors.DynafsError]]:
    """Yield the classes below one that have a code of their own, nearest first."""
    for one in kind.__subclasses__():
        if one.__module__.startswith("dynafs.errors."):
            if "code" in vars(one):
                yield one
            yield from _below(one)
