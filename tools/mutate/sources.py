"""Rewrites a copy of a module, so that mutmut changes its decorated functions and leaves its text for people alone."""

import ast
import re
from collections import Counter
from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase

#: A string with two words in a row is text for people. Codes, names of fields and formats have none.
TEXT = re.compile(r"[A-Za-z][,:;]? [a-z]{2}")
TEXT_MARK = "# text for people"
#: mutmut skips the expressions that begin on such lines.
SKIPPED_LINES = (TEXT_MARK, r"\b_?log\.(debug|info|warning|error|exception)\(")
#: mutmut skips a function with any other decorator.
SUPPORTED_DECORATORS = {"classmethod", "staticmethod"}
SKIP_DECORATOR = "lambda skipped: skipped"


def is_selected(name: str, patterns: Sequence[str]) -> bool:
    """Return whether a pattern matches a name such as `module.Class.method`, or its class or module."""
    return any(fnmatchcase(name, pattern) or fnmatchcase(name, f"{pattern}.*") for pattern in patterns)


def function_names(source: str) -> list[str]:
    """Return the names of a module's functions, and those of its methods as `Class.method`."""
    return [
        prefix + node.name
        for prefix, scope in _scopes(ast.parse(source))
        for node in scope.body
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    ]


def prepared(source: str, is_wanted: Callable[[str], bool] = lambda _: True) -> str:
    """Return a module that behaves like this one, in the form that mutmut needs to mutate the wanted functions."""
    module = ast.parse(source)
    for prefix, scope in _scopes(module):
        scope.body = _with_mutable_functions(scope.body, prefix, is_wanted)
    return ast.unparse(_TextMarker().visit(module)) + "\n"


def _scopes(module: ast.Module) -> list[tuple[str, ast.Module | ast.ClassDef]]:
    classes = [(f"{node.name}.", node) for node in module.body if isinstance(node, ast.ClassDef)]
    return [*classes, ("", module)]


def _with_mutable_functions(body: list[ast.stmt], prefix: str, is_wanted: Callable[[str], bool]) -> list[ast.stmt]:
    """Replace each `@decorator` of a wanted function by `name = decorator(name)` below it, and decorate the others."""
    definitions = Counter(node.name for node in body if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef))
    rewritten = []
    for node in body:
        rewritten.append(node)
        # mutmut tells functions apart by name, which overloads and a property with a setter share.
        if not isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) or definitions[node.name] > 1:
            continue
        if not is_wanted(prefix + node.name):
            node.decorator_list.insert(0, ast.parse(SKIP_DECORATOR, mode="eval").body)
            continue
        decorators = [ast.unparse(one) for one in node.decorator_list]
        if SUPPORTED_DECORATORS.issuperset(decorators):
            continue
        node.decorator_list = []
        for decorator in reversed(decorators):
            rewritten += ast.parse(f"{node.name} = {decorator}({node.name})").body
    return rewritten


class _TextMarker(ast.NodeTransformer):
    """Moves each text to a marked line of its own, so that the code beside it is still mutated."""

    def visit_Expr(self, node: ast.Expr) -> ast.AST:
        is_docstring = isinstance(node.value, ast.Constant)
        return node if is_docstring else self.generic_visit(node)

    def visit_Constant(self, node: ast.Constant) -> ast.expr:
        return _marked(node) if _is_text(node) else node

    def visit_JoinedStr(self, node: ast.JoinedStr) -> ast.expr:
        return _marked(node) if any(map(_is_text, node.values)) else node


def _is_text(node: ast.expr) -> bool:
    return isinstance(node, ast.Constant) and isinstance(node.value, str) and TEXT.search(node.value) is not None


def _marked(node: ast.expr) -> ast.expr:
    # A syntax tree has no comments, but a name is written out as it is.
    return ast.Name(f"(\n{ast.unparse(node)}  {TEXT_MARK}\n)")
