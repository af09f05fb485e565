"""A sample of `tools/dev stress accidents`, and checks that its tables leave nothing out."""

import subprocess
import sys
from pathlib import PurePath
from typing import get_origin

import pytest

from dynafs.config import endpoint
from dynafs.launch import managed
from dynafs.local.storage import directory
from tests.support.commands import ROOT
from tests.support.releases import release
from tools.stress.accidents import setting_slips

SAMPLE = (
    "three:nothing",
    "three:data/index:empty:all",
    "three:data/index:old:all",
    "three:data/index/N.log:missing:all",
    "three:data/index:swapped:all",
    "three:data:unreadable:all",
    "three:cluster.secret_previous:wrong:all",
    "index:ssd:empty:all",
    "index:data:empty:all",
    "machine-index:data:empty:all",
    "two:data:empty:one",
    "one:DYNAFS_HTTP_TOKEN:empty",
    "data-three:data:empty:majority",
    "one:upkeep:crash",
    "one:upkeep:incomplete-copy",
    "three:upkeep:copy-after-crash:all",
    "three:upkeep:index-from-scratch",
)
#: {a file that no prepared store has: why it needs no slip}
NOT_PREPARED = {
    directory.MOVING_FILE: "it exists only while an index moves",
    directory.SNAPSHOT_FOLDER: "it exists only while a checkpoint is taken",
    directory.INIT_FILE: "it exists only until a disk is set up",
    directory.LOSS_FILE: "it exists only after a slip",
    directory.SETTINGS_FILE: "it is read like the file of --config",
    managed.ACCESS_KEY_FILE: "it stands in for the variables of the first key, which get slips",
    managed.JOIN_FILE: "it only names a token that was used",
    managed.HOST_FILE: "it only has a network address",
}


@pytest.fixture
def accidents(tmp_path):
    probe = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--mount-proc", "true"]
    if subprocess.run(probe, capture_output=True, check=False).returncode:
        pytest.skip("needs permission to create namespaces")

    def run(*arguments, code=0):
        command = [sys.executable, "-m", "tools.stress.accidents", "--jobs=3", f"--logs={tmp_path}/logs", *arguments]
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout

    return run


@pytest.mark.timeout(900)
def test_undone_slips_lose_nothing(accidents):
    assert f"{len(SAMPLE)} of {len(SAMPLE)} cases passed" in accidents(*SAMPLE)


def test_each_rule_notices_a_fault_of_an_earlier_release(accidents, tmp_path):
    against = f"--against={release('238b5a46', tmp_path)}"
    output = accidents("index:ssd:empty:all", "index:DYNAFS_HTTP_TOKEN:empty:all", against, code=1)
    for finding in ("Restorable (undone)", "Truthful (slipped)", "Closed (slipped)", " 0 of 10 chunks kept"):
        assert finding in output


def test_every_file_of_a_node_gets_slips(accidents):
    names = accidents("--list", "data:*:missing", "machine-index:*:missing").splitlines()
    slipped = {PurePath(name.split(":")[1]).name for name in names}
    constants = vars(directory) | vars(managed) | vars(endpoint)
    files = {value for name, value in constants.items() if name.endswith(("_FILE", "_FOLDER"))}
    assert files - slipped - NOT_PREPARED.keys() == set()


@pytest.mark.everyday
def test_every_setting_that_takes_text_is_classified():
    texts = {name for name, kind in setting_slips.SETTINGS.items() if kind is str or get_origin(kind) is tuple}
    slipped = {*setting_slips.PATH_SETTINGS, *setting_slips.IDENTITY_SETTINGS, *setting_slips.KEY_SETTINGS}
    assert texts == slipped | set(setting_slips.OTHER_SETTINGS)
