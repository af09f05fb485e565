"""Running `dynafs storage export`, which must leave its sources unchanged."""

import json
import os
import shutil

from tests.support.cli.in_process import dynafs

FILES = {"empty": b"", "small": os.urandom(5000), "folder/large": os.urandom(4_500_000)}


def files_in(folder):
    return {str(one.relative_to(folder)): one.read_bytes() for one in folder.rglob("*") if one.is_file()}


def state_of(*folders):
    """Return something that differs after any change."""
    paths = [one for folder in folders for one in (folder, *folder.rglob("*"))]
    return {one: (one.stat().st_size, one.stat().st_ctime_ns) for one in paths}


async def export(to, *directories, options=()):
    """Export to a fresh folder; return the exit code and the report."""
    shutil.rmtree(to, ignore_errors=True)
    before = state_of(*directories)
    code, _, err = await dynafs("storage", "export", *directories, "--to", to, *options)
    assert code in (0, 1), err
    assert state_of(*directories) == before
    *report, last = map(json.loads, (to / "_report.jsonl").read_bytes().splitlines())
    assert last == {"outcome": "finished"}
    assert {*files_in(to)} == {"_report.jsonl"} | {one["file"] for one in report if one.get("file", "/")[-1] != "/"}
    return code, report
