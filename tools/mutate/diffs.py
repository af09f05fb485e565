"""Shows what mutants have changed. `mutmut show` would parse a whole module again for each of them."""

import ast
from collections.abc import Iterable, Iterator
from difflib import unified_diff
from itertools import groupby
from pathlib import Path


def diffs(checkout: Path, mutants: Iterable[str]) -> Iterator[str]:
    """Yield the lines that describe mutants, whose names are those of their functions in a mutated checkout."""
    names = sorted(mutant.rpartition(".") for mutant in mutants)
    for module, of_module in groupby(names, key=lambda name: name[0]):
        path = checkout / module.replace(".", "/")
        functions = _functions_in(path / "__init__.py" if path.is_dir() else path.with_suffix(".py"))
        for _, _, name in of_module:
            original = name.rpartition("_")[0] + "_orig"
            changes = list(unified_diff(functions[original], functions[name], n=2, lineterm=""))
            yield f"# {module}.{name}"
            yield from changes[3:]  # the first three name files and line numbers


def _functions_in(path: Path) -> dict[str, list[str]]:
    """Return {function or method: its lines, without its name}."""
    source = path.read_text()
    lines = source.splitlines()
    module = ast.parse(source)
    classes = [node for node in module.body if isinstance(node, ast.ClassDef)]
    scopes: list[ast.Module | ast.ClassDef] = [module, *classes]
    return {
        node.name: [line.replace(node.name, "") for line in lines[node.lineno - 1 : node.end_lineno]]
        for scope in scopes
        for node in scope.body
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    }
