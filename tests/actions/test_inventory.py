"""A new command, fsspec method or console module fails here until it has a row in the table, or a reason for none."""

import re
from pathlib import Path

import pytest
import typer
from fsspec.asyn import AsyncFileSystem

from dynafs.cli.main import app
from dynafs.filesystem import DynafsFileSystem
from dynafs.http import page
from tests.actions.table import ROWS

pytestmark = pytest.mark.everyday

WITHOUT_ROW = {
    "It only reads or adds.": """
        credentials, status, ls, cat, stat, du, tree, mb, watch, trace, audit, share, join-token, logs, census, lost,
        explain, outcome, notify list, target list, target test, oidc list, policy show, policy validate, public list,
        key list, key show, key check, key create, key policy show, key policy validate, config show, config check,
        encryption status, encryption new-key, ring status, ring check, ring history, ring locate, ring plan,
        ring transfers, storage export, fs.info, fs.ls, fs.find, fs.walk, fs.cat_file, fs.modified, fs.sign, fs.mkdir,
        fs.makedirs, api.js, sign_on.js, access/check.js, files/share.js""",
    "It is a step of another row.": """
        fs.put_file, fs.get_file, fs.cp_file, fs.mv_file, files/deletes.js, files/places.js, files/bucket_rules.js""",
    "It changes nodes, disks or the whole cluster, which the rows share.": """
        serve, dev, minio server, attach, jobs, scrub, hints, space reclaim, space orphans, node drain, node resume,
        machine drain, machine resume, machine restart, machine init-disk, cluster restart, cluster confirm-date,
        storage rebuild-index, storage restore-index, storage move-index, encryption on, encryption rotate,
        encryption give-up, ring stage join, ring stage leave, ring stage replace, ring stage weight,
        ring stage weights, ring stage zone, ring stage copies, ring stage code, ring clear, ring commit, ring throttle,
        ring cancel, ring expel, ring trust, ring healing, ring out, ring recover, ring choose, cluster/change.js,
        cluster/jobs.js, cluster/node.js, cluster/overview.js, cluster/reclaim.js""",
    "It needs a cluster with a token, a provider, a master key or S3.": """
        key allow, key deny, key expire, key set-secret, key reissue, key end-sessions, key revoke, key import-minio,
        key policy set, key policy remove, public close, oidc set, oidc remove, oidc role, oidc revoke, mirror,
        encryption bucket, access/grants.js, keys/expiry.js, keys/overview.js, providers/overview.js,
        providers/saving.js, files/bucket_encryption.js""",
    "It needs a whole view, a second process or a webhook; see tests/page and tests/cli.": """
        lock, target set, activity/targets.js, files/history/restore.js, files/incomplete_uploads.js,
        files/rule_waits.js, files/versions.js, transfers/sending.js, transfers/tray.js""",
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
    assert found - excused == {row.name.partition(":")[0] for row in ROWS}
    assert excused <= found
