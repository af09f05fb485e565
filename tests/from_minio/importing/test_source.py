"""Which volumes a store may follow."""

import json
import os
import shutil

import pytest
from msgspec.structs import replace

from dynafs.from_minio.importing.report import ImportRefused
from dynafs.from_minio.importing.source import open_source, settings_digests, source_of
from dynafs.from_minio.importing.state import IMPORTER, ImportState, begin_state, read_state
from dynafs.from_minio.volume import Volume
from tests.support.xl_volumes import XlVolume

pytestmark = pytest.mark.everyday


@pytest.fixture
def state(tmp_path):
    """The state after a pass over two pools of four drives."""
    pools = [XlVolume(tmp_path, name=name) for name in "de"]
    for pool in pools:
        pool.make_bucket("docs")
    volume = Volume([drive for pool in pools for drive in pool.drives])
    return ImportState(
        phase="importing",
        importer=IMPORTER,
        drives=[str(drive) for pool in pools for drive in pool.drives],
        is_in_place=True,
        source=source_of(volume),
        buckets=settings_digests(volume),
    )


def objection(state, folder):
    try:
        open_source([folder], state)
    except ImportRefused as refusal:
        return refusal.message
    return ""


@pytest.mark.parametrize(
    ("patterns", "words"),
    [
        (["d0"], ""),
        (["d0/docs"], ""),
        (["*/docs", "*/.minio.sys/buckets/docs"], ""),
        (["d[012]"], "3 of the 4 drives"),
        (["e?"], "an erasure set are missing"),
        (["*/.minio.sys"], "cannot be read"),
        (["*/docs"], "the folder of bucket docs is missing"),
        (["e?/docs"], "the folder of bucket docs is missing"),
    ],
)
def test_only_a_whole_volume_is_followed(state, tmp_path, patterns, words):
    for path in [path for pattern in patterns for path in tmp_path.glob(pattern)]:
        shutil.rmtree(path)
    found = objection(state, tmp_path)
    assert (bool(found), words in found) == (bool(words), True), found


def test_new_pool_need_not_have_the_folders_of_the_buckets(state, tmp_path):
    grown = replace(state, drives=[*state.drives, *map(str, XlVolume(tmp_path, name="f").drives)])
    assert objection(grown, tmp_path) == ""
    grown = replace(grown, source=source_of(Volume(grown.paths)))
    assert objection(grown, tmp_path) == ""
    for path in tmp_path.glob("e?/docs"):
        path.rmdir()
    assert "the folder of bucket docs is missing" in objection(grown, tmp_path)


def test_another_deployment_and_a_removal_are_not_followed(state, tmp_path):
    assert "removal" in objection(replace(state, is_removing=True), tmp_path)
    for file in tmp_path.glob("*/.minio.sys/format.json"):
        file.write_text(json.dumps(json.loads(file.read_text()) | {"id": "another"}))
    assert "another deployment" in objection(state, tmp_path)


@pytest.mark.parametrize(("store_s", "is_followed"), [(4_000_000_000, True), (1, False)])
def test_import_of_1_1_0_follows_only_drives_that_are_older_than_its_store(state, tmp_path, store_s, is_followed):
    (tmp_path / "node.key").touch()
    os.utime(tmp_path / "node.key", (store_s, store_s))
    assert (not objection(replace(state, importer=1, source=None), tmp_path)) == is_followed


def test_disk_that_has_missed_the_first_start_does_not_make_the_store_look_unused(tmp_path):
    begin_state([tmp_path / "away"], ImportState(phase="importing", revision=9))
    begin_state([tmp_path / "there"], ImportState(phase="complete"))
    assert read_state([tmp_path / "away", tmp_path / "there"]).has_served
