"""Finding the advice in the product's source, and following it."""

import ast
import re
from pathlib import Path

import dynafs
from tests.support.lost_nodes import run

PACKAGE = Path(dynafs.__file__).parent
#: Stands for every value: it is a valid name, number and path.
VALUE = "3"


def texts_in(node):
    """Yield the strings of a module without its docstrings."""
    if isinstance(node, ast.JoinedStr):
        yield "".join(one.value if isinstance(one, ast.Constant) else VALUE for one in node.values)
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from texts_in(child)


async def follow(cluster, advice, at):
    """Run the commands of some advice, and agree where they ask."""
    commands = re.findall(r"`dynafs ([^`]+)`", advice)
    assert commands, advice
    for line in commands:
        await run(cluster, line + " --yes" * line.startswith("ring commit"), at)
