"""The patterns of a search."""

import re
import sys

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from dynafs.core.files.name_pattern import NamePattern

pytestmark = pytest.mark.everyday
#: {part of a pattern: its regular expression}
PARTS = {"a": "a", "b": "b", "/": "/", "?": "[^/]", "[a-b]": "[ab]", "[!a]": "[^a/]", "a*": "a[^/]*", "b**": "b.*",
         "/**/": "/(.*/)?", "[+-0]": "[+-.0]"}  # fmt: skip


def matches(pattern, path, *, ignores_case=False):
    compiled = NamePattern(pattern, ignores_case=ignores_case)
    assert compiled.candidates([path.encode()]) or not compiled.matches(path)
    return compiled.matches(path)


@pytest.mark.parametrize(
    ("pattern", "matching", "other"),
    [
        ("*.pdf", ["a.pdf", ".pdf", "x/y/a\n.pdf", "x/a.pdf/"], ["a.pdf/b", "a.PDF", "a.pdfx"]),
        ("a/*.pdf", ["a/b.pdf"], ["a/b/c.pdf", "x/a/b.pdf"]),
        ("/*.pdf", ["b.pdf"], ["a/b.pdf"]),
        ("**/b/*", ["b/c", "a/a/b/c"], ["ab/c", "b/c/d"]),
        ("a/**/**/b", ["a/b", "a/x/y/b"], ["a/xb"]),
        ("[*][?][[][]]", ["*?[]"], ["ab[]"]),
        ("[a-][!]x][", ["-y[", "ay["], ["by[", "a]["]),
        ("[]", ["[]"], ["]"]),
        ("?", ["é", "😀"], ["ab"]),
        ("(a|b)+\\", ["(a|b)+\\"], ["a"]),
    ],
)
def test_examples(pattern, matching, other):
    assert [path for path in (*matching, *other) if matches(pattern, path)] == matching


def test_case_and_the_form_of_accents_can_be_ignored():
    assert matches("GRÜSS*", "a/Gru\u0308ße", ignores_case=True)
    assert not matches("GRÜSS*", "a/Gru\u0308ße")


@settings(max_examples=300)
@given(st.lists(st.sampled_from(list(PARTS)), max_size=5), st.lists(st.text("ab/.", min_size=1, max_size=7)))
def test_a_pattern_matches_what_its_regular_expression_does(parts, paths):
    expected = re.compile("x/" + "".join(PARTS[one] for one in parts))
    for path in paths:
        assert matches("x/" + "".join(parts), f"x/{path}") == bool(expected.fullmatch(f"x/{path}"))


@pytest.mark.parametrize("pattern", ["*a" * 500 + "?", "**/" * 300 + "a?", "*" + "a?" * 500, "*[a]" * 250])
def test_no_pattern_takes_more_than_one_step_for_each_character(pattern):
    compiled, calls = NamePattern(pattern, ignores_case=False), []
    sys.setprofile(lambda _frame, event, _function: event == "c_call" and calls.append(1))
    try:
        compiled.matches("a" * 1023 + "b")
    finally:
        sys.setprofile(None)
    assert 1024 <= len(calls) < 3 * 1024
