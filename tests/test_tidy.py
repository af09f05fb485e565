"""Style as a test: what matters here fails when it is broken."""

import ast
import re
from pathlib import Path

import msgspec
import pytest

from dynafs.config import MemberSettings, Section, Settings
from dynafs.observe.events import CATALOGUE
from tools.lock import LOCK_FILES, header

ROOT = Path(__file__).parents[1]
PRODUCT = sorted((ROOT / "dynafs").rglob("*.py"))
FUNCTION_LINES_MAX = 60
BANNED_NAMES = {"utils", "util", "common", "helpers", "misc", "base", "manager"}
#: Only these may look at a clock or draw randomness; all others are handed both.
CLOCK_ROOMS = ("system.py", "cli/", "http/", "storage/", "observe/", "peers/pool.py", "sim/sweep.py")


@pytest.mark.parametrize("path", PRODUCT, ids=lambda path: str(path.relative_to(ROOT)))
def test_file_is_readable(path: Path) -> None:
    """Functions are short, modules say what they are for, names say something."""
    text = path.read_text()
    tree = ast.parse(text)
    assert ast.get_docstring(tree), "a module says what it is for"
    assert path.stem not in BANNED_NAMES
    for node in ast.walk(tree):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            assert node.end_lineno - node.lineno <= FUNCTION_LINES_MAX, node.name
            if not node.name.startswith("_") and not ast.get_docstring(node):
                assert (
                    _is_nested(node, tree)
                    or node.name in ("size_bytes", "room", "is_full", "show", "emit")
                    or (_in_private_class(node, tree))
                ), f"{node.name} has no docstring"
    assert not re.search(r"\b(TODO|FIXME|XXX)\b", text)


def _in_private_class(function: ast.AST, tree: ast.Module) -> bool:
    classes = [node for node in ast.walk(tree) if isinstance(node, ast.ClassDef)]
    return any(function in one.body and one.name.startswith("_") for one in classes)


def _is_nested(function: ast.AST, tree: ast.Module) -> bool:
    functions = [n for n in ast.walk(tree) if isinstance(n, ast.FunctionDef | ast.AsyncFunctionDef)]
    return any(function is not outer and function in ast.walk(outer) for outer in functions)


def test_clock_and_chance_are_handed_in() -> None:
    """Replication, membership and everything below get time and randomness as arguments."""
    banned = re.compile(
        r"\btime\.(time|monotonic|time_ns|perf_counter)\(|\brandom\.(?!Random\()\w+\(|os\.urandom|uuid\.\w+\(|datetime\.now"
    )
    for path in PRODUCT:
        name = str(path.relative_to(ROOT / "dynafs"))
        if not name.startswith(CLOCK_ROOMS):
            assert not banned.search(path.read_text()), name


def test_no_class_assigns_an_attribute_of_another_one_it_is_composed_of() -> None:
    """Where classes inherit from each other, each attribute is assigned by one of them: none is shared by accident."""
    classes = {
        node.name: node
        for path in PRODUCT
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.ClassDef)
    }

    assigned = {name: _assigned_attributes(one) for name, one in classes.items()}

    def family(name: str) -> set[str]:
        above = [base.id for base in classes[name].bases if isinstance(base, ast.Name) and base.id in classes]
        return {name}.union(*map(family, above))

    for name in classes:
        owners: dict[str, str] = {}
        for one in sorted(family(name)):
            for attribute in assigned[one]:
                assert owners.setdefault(attribute, one) == one, f"{name}: {attribute} of {owners[attribute]} and {one}"


def _assigned_attributes(one: ast.ClassDef) -> set[str]:
    return {
        node.attr
        for node in ast.walk(one)
        if isinstance(node, ast.Attribute)
        and isinstance(node.ctx, ast.Store)
        and isinstance(node.value, ast.Name)
        and node.value.id == "self"
    }


def test_every_event_is_in_the_catalogue_and_every_listed_one_is_used() -> None:
    """An operator can look up each event, and none is a leftover."""
    used = set()
    for path in PRODUCT:
        used |= set(
            re.findall(
                r"(?:\.(?:debug|info|warning|error|exception)|log_bug)\(\s*\"([a-z_]+\.[a-z_]+)\"", path.read_text()
            )
        )
    assert used == set(CATALOGUE)


#: Settings that nothing outside of config reads, each with why. One that is read by now must leave this list.
UNREAD = {
    "master_key_file": "config sets encryption.master_key from it",
    "master_key_previous_file": "config sets encryption.master_key_previous from it",
    "proxy_secret_file": "config sets outbound.proxy_secret from it",
    "secret_previous_file": "config sets cluster.secret_previous from it",
    "token_file": "config sets http.token from it",
    "insecure": "config refuses a public address without it; there is nothing left to decide",
    "allow_plain": "config refuses a public address without it or TLS",
}


def _fields(section: type[Section]) -> set[str]:
    found = set()
    for field in msgspec.structs.fields(section):
        kind = field.type
        found |= _fields(kind) if isinstance(kind, type) and issubclass(kind, Section) else {field.name}
    return found


def test_every_setting_is_read_by_the_product_and_shown_to_operators() -> None:
    """A setting that changes nothing is a promise not kept."""
    read = set()
    for path in PRODUCT:
        if path.parent.name != "config":
            nodes = ast.walk(ast.parse(path.read_text()))
            read |= {one.attr for one in nodes if isinstance(one, ast.Attribute) and isinstance(one.ctx, ast.Load)}
    fields = _fields(Settings) | _fields(MemberSettings)
    assert fields - read == set(UNREAD)
    shown = (ROOT / "configs/node.toml").read_text()
    missing = {name for name in fields if not re.search(rf"^(#\s*)?{name} =|^\[\[cluster\.{name}", shown, re.MULTILINE)}
    assert missing == set()


def test_internals_name_only_files_that_exist() -> None:
    """The pages that lead through the code keep up with it."""
    for page in (ROOT / "dynafs/ARCHITECTURE.md", *(ROOT / "dynafs/docs/internals").glob("*.md")):
        for name in set(re.findall(r"`((?:[a-z_]+/)*[a-z_]+\.py)`", page.read_text())):
            assert (ROOT / "dynafs" / name).exists() or (ROOT / name).exists(), f"{page.name}: {name}"


@pytest.mark.parametrize("name", LOCK_FILES)
def test_lock_file_fits_the_requirements(name: str) -> None:
    """A dependency that was added, dropped or given another range needs a new resolution."""
    text = (ROOT / name).read_text()
    assert text.startswith(header()), f"{name} does not fit pyproject.toml any more; run: tools/dev lock"
