"""The manual stays one that people finish: guides that open with commands, about today's release."""

import re
from pathlib import Path

import pytest

from tests.support.release_names import releases_named_in
from tools.reference.pages import PAGES, ROOT

pytestmark = pytest.mark.everyday

FIRST_LINES = 15
WORDS_MAX = 56_000
DOCS = ROOT / "dynafs/docs"
FOR_USERS = [
    path for path in sorted(DOCS.rglob("*.md"))
    if path.parent.name not in ("internals", "decisions") and str(path.relative_to(ROOT)) not in PAGES
]  # fmt: skip
UPGRADE_NOTES = ("upgrade-notes.md", "older-upgrade-notes.md")
GUIDES = [path for path in FOR_USERS if path.parent.name != "reference" and path.name not in UPGRADE_NOTES]
#: Indexes, and pages that teach no job.
WITHOUT_COMMANDS = ("README.md", "concepts.md")


def each(paths: list[Path]) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("path", paths, ids=lambda path: str(path.relative_to(ROOT)))


@each([path for path in GUIDES if path.name not in WITHOUT_COMMANDS])
def test_guide_opens_with_commands(path: Path) -> None:
    top = "\n".join(path.read_text().splitlines()[:FIRST_LINES])
    assert re.search(r"\n\n {4,}\S|\n *```\w*\n", top), f"no code block in the first {FIRST_LINES} lines"


@each([ROOT / "README.md", *(path for path in FOR_USERS if path.name not in UPGRADE_NOTES)])
def test_page_names_no_release(path: Path) -> None:
    text = path.read_text()
    if path == ROOT / "README.md":
        text = text.replace("1.2.0 passed", "")  # a result of an outside suite holds for the release that ran it
    assert releases_named_in(text) == [], "that belongs into reference/upgrade-notes.md"


def test_manual_stays_short() -> None:
    """Words are counted as by `wc -w`, code blocks included. The older upgrade notes do not count."""
    words = sum(len(path.read_text().split()) for path in FOR_USERS if path.name != "older-upgrade-notes.md")
    assert words <= WORDS_MAX, f"the manual has {words:,} words; remove what another page says too"
