"""A new command, fsspec method or console module fails here until it has a row in the table, or a reason for none."""

import re
from pathlib import Path

import pytest
import typer
from fsspec.asyn import AsyncFileSystem

from dynafs.cli.main import app
from dynafs.filesystem import DynafsFileSystem
from dynafs.http import page
from tests.support.actions import operator_table, table

pytestmark = pytest.mark.everyday

WITHOUT_ROW = {
    "It only reads or adds.": """
        credentials, status, ls, cat, stat, du, tree, mb, watch, trace, audit, share, join-token, logs, census, lost,
        explain, outcome, notify list, target list, target test, oidc list, policy show, policy validate, public list,
        key list, key show, key check, key create, key policy show, key policy validate, config show, config check,
        encryption status, encryption new-key, ring status, ring check, ring history, ring locate, ring plan,
        ring transfers, storage export, fs.info, fs.ls, fs.find, fs.walk, fs.cat_file, fs.modified, fs.sign, fs.mkdir,
        fs.makedirs, fs.cat, api.js, sign_on.js, access/check.js, files/share.js, files/changes.js,
        who, visit/page.js, visit/uploader.js""",
    "It only searches.": "find, fs.glob, files/subfolder_search.js",
    "It sends only what it changes; see tests/cli/test_teams.py.": """
        group create, group list, group show, group add, group remove, group attach, group detach, group disable,
        group enable, group delete, named-policy set, named-policy list, named-policy show, named-policy delete,
        account create, account list, account show, account set, account set-secret, account revoke, key attach,
        key detach, key disable, key enable""",
    "tests/http/page/test_teams.py has its races.": """
        teams/credentials.js, teams/groups.js, teams/names.js, teams/policies.js""",
    "tests/http/page/test_trash.py has it, since the last release's console has none.": """
        files/history/trash.js, files/deleted_buckets.js""",
    "It is a step of another row.": """
        fs.put_file, fs.get_file, fs.cp_file, fs.mv_file, files/deletes.js, files/places.js, files/bucket_rules.js""",
    "It runs a node, or works on a machine's own disks.": """
        serve, dev, minio server, minio import, minio remove, minio report, minio set-aside, machine init-disk,
        storage rebuild-index, storage restore-index, storage move-index""",
    "It stages a change through the same route as `ring stage weight`.": """
        ring stage join, ring stage leave, ring stage replace, ring stage weights, ring stage copies,
        ring stage code""",
    "It needs or leaves nodes that are down, drained, restarted or moving data, and the rows share theirs.": """
        attach, node drain, node resume, machine drain, machine resume, machine restart, cluster restart,
        node restart, cluster confirm-date, encryption give-up, ring throttle, ring cancel,
        ring expel, ring trust, ring out, ring recover, ring choose, cluster/change.js, cluster/node.js,
        cluster/overview.js""",
    "The nodes choose what it works on and do the work, out of the relay's reach.": """
        scrub, hints, space reclaim, space orphans, cluster/jobs.js, cluster/reclaim.js""",
}


def commands(group):
    for name, command in group.commands.items():
        if hasattr(command, "commands"):
            yield from (f"{name} {below}" for below in commands(command))
        else:
            yield name


def fsspec_methods():
    """Yield those that dynafs implements. fsspec builds all others from them."""
    for name in dir(AsyncFileSystem):
        method = getattr(DynafsFileSystem, name)
        if not name.startswith("__") and str(getattr(method, "__module__", "")).startswith("dynafs."):
            yield f"fs.{name.removeprefix('_')}"


def console_modules():
    """Yield those that send changes."""
    root = Path(page.__file__).parent / "static/js"
    for path in root.rglob("*.js"):
        if re.search(r'"(PUT|POST|PATCH|DELETE)"|\b(copyToPlace|deleteAll|deleteFiles)\(', path.read_text()):
            yield path.relative_to(root).as_posix()


def test_every_action_has_a_row_or_a_reason():
    found = {*commands(typer.main.get_command(app)), *fsspec_methods(), *console_modules()}
    excused = {name.strip() for names in WITHOUT_ROW.values() for name in names.split(",")}
    assert found - excused == {row.name.partition(":")[0] for row in (*table.ROWS, *operator_table.ROWS)}
    assert excused <= found
