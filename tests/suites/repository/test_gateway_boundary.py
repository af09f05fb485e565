"""Handlers reach files only through the gateway. import-linter checks imports, but not what `Services` hands out."""

import re
from pathlib import Path

import pytest

import dynafs.http

pytestmark = pytest.mark.everyday

BYPASS = re.compile(
    r"services\.(assembly|bucket_writes|committer|lister|own_quorum|records|uploader|uploads)\b|buckets\.quorum"
)


def test_handlers_pick_no_quorum_and_commit_nothing() -> None:
    modules = Path(dynafs.http.__file__).parent.rglob("*.py")
    assert [(path, found[0]) for path in modules for found in BYPASS.finditer(path.read_text())] == []
