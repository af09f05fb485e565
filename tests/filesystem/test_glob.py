"""`glob` lets the nodes search, and returns what fsspec's own would."""

import pytest

from dynafs.client.files import FileClient
from tests.support.oracles import glob_of_fsspec

PATHS = ("1.csv", "a/2.csv", "a/2.txt", "a/b/3.csv", "a/part.csv/0", "c/[x].csv", "c/^.csv", "c/d/e/4.CSV")


@pytest.mark.everyday
def test_it_finds_the_same_without_a_listing(fs, folder, monkeypatch):
    fs.pipe({f"{folder}/{path}": b"x" for path in PATHS})
    patterns = ("**/*.csv", "*/*.csv", "a*/**/?.csv", "*/[[]x].csv", "*/[^2].csv", "**/b/", "**/part.csv", "*/none")
    expected = {one: glob_of_fsspec(fs, f"{folder}/{one}") for one in patterns}
    assert [len(found) for found in expected.values()] == [6, 4, 2, 1, 2, 1, 1, 0]
    monkeypatch.delattr(FileClient, "list")
    assert {one: fs.glob(f"{folder}/{one}", detail=True) for one in patterns} == expected
