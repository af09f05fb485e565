"""A start goes on, refuses, or says why it waits and answers probes meanwhile."""

import os
import shutil
import signal
import subprocess
import time
import urllib.request
from contextlib import ExitStack
from itertools import islice

import pytest
from botocore.exceptions import ClientError

from tests.support.minio_switch import objects_of
from tests.support.minio_volumes import flip
from tests.support.written_switch import (
    FIRST,
    advised,
    advised_variable,
    command,
    disks_at,
    launched,
    passed,
    refusal,
    running,
    written,
)
from tests.support.xl_volumes import TIME_S, XlVolume


def test_import_shows_its_progress_and_result_and_no_log(tmp_path):
    volume = written(tmp_path, 2)
    lines = passed("minio", "import", *volume.drives).splitlines()
    assert lines[0].startswith(("checking MinIO's volume", "waiting for the nodes"))
    assert not [line for line in lines if "timestamp" in line or ".dynafs" in line]
    assert any("the volume has 1 bucket, 2 versions" in line for line in lines)
    assert "note: going back" in passed(*advised(lines[-1], "minio report")[0])
    report = passed("minio", "report", volume.drives[1])
    assert "note: going back" in report
    shutil.rmtree(volume.drives[0])
    volume.drives[0].mkdir()
    assert passed("minio", "report", *volume.drives) == report, "the report outlasts the first disk"


def test_start_answers_probes_beside_an_import_and_takes_the_store_over(tmp_path):
    volume = written(tmp_path)
    # A store elsewhere is complete only once MinIO has been silent for a while, so this run would take 31 minutes.
    os.utime(volume.drives[0] / ".minio.sys/tmp", (0, time.time() + 3600))
    store = tmp_path / "store"
    run = launched("minio", "import", *volume.drives, "--to", store, MINIO_SCANNER_SPEED="slowest")
    with run, ExitStack() as stack:
        stack.callback(run.kill)
        assert any("in case MinIO still runs" in line for line in islice(run.stdout, 12))
        run.send_signal(signal.SIGSTOP)
        with running([store], is_awaited=False) as server:
            server.wait_for("waiting for `dynafs minio import`")
            with urllib.request.urlopen(f"{server.url}/minio/health/live") as response:
                assert response.status == 200
            with pytest.raises(ClientError, match=r"ImportUnderWay.*waiting for `dynafs minio import`"):
                server.s3.list_buckets()
            run.send_signal(signal.SIGCONT)
            assert "a start has taken the store over" in run.stdout.read()
            assert run.wait() == 0
            server.wait_until_serving()
            assert objects_of(server) == FIRST


def with_drained_pool(folder):
    """Return two pools with a prepared store, after MinIO has moved all objects from the first to the second."""
    old, new = (XlVolume(folder, 1, 0, name) for name in "ab")
    for pool in (old, new):
        pool.make_bucket("docs")
        pool.list_pools(a=False, b=False)
    for path, data in FIRST.items():
        old.put(path, data)
    passed("minio", "import", *old.drives, *new.drives)
    for path, data in FIRST.items():
        old.remove(path)
        new.put(path, data)
    for pool in (old, new):
        pool.list_pools(TIME_S + 1, a=True, b=False)
    return old, new


@pytest.mark.parametrize("way_on", ["name it", "set aside"])
def test_omitted_pool_with_a_part_of_the_store_is_refused(tmp_path, way_on):
    old, new = with_drained_pool(tmp_path)
    text = refusal(new.drives)
    assert f"without its part on {old.drives[0]}\n" in text
    code, predicted = command("minio", "import", *new.drives, "--dry-run")
    assert (code, text in predicted) == (1, True), predicted
    if way_on == "set aside":
        passed(*advised(text, "minio set-aside")[0])
    with running(new.drives if way_on == "set aside" else [*old.drives, *new.drives]) as server:
        assert objects_of(server) == FIRST


def test_replaced_drive_that_the_store_needs_is_refused_until_it_is_confirmed(tmp_path):
    volume = written(tmp_path, 3)
    passed("minio", "import", *volume.drives)
    shutil.rmtree(volume.drives[0])
    volume.drives[0].mkdir()
    for words in advised(refusal(volume.drives), "machine init-disk"):
        passed(*words)
    with running(volume.drives) as server:
        assert objects_of(server) == FIRST


def test_deleted_bucket_does_not_wait_for_an_unmounted_drive(tmp_path):
    with disks_at([tmp_path / f"d{place}" for place in range(4)]):
        volume = written(tmp_path, 4)
        volume.make_bucket("gone")
        passed("minio", "import", *volume.drives)
        for path in ("gone", ".minio.sys/buckets/gone"):
            volume.remove(path)
        subprocess.run(["umount", volume.drives[0]], check=True)
        with running(volume.drives, DYNAFS_HEALING_OUT_AFTER_S="86400") as server:
            assert [one["Name"] for one in server.s3.list_buckets()["Buckets"]] == ["docs"]
            assert objects_of(server) == FIRST


def test_damaged_object_whose_key_ends_in_a_slash_is_refused(tmp_path):
    volume = written(tmp_path)
    volume.put("docs/folder__XLDIR__", b"contents")
    flip(next(volume.drives[0].glob("docs/folder__XLDIR__/*/part.1")), 34)
    text = refusal(volume.drives)
    assert "docs/folder/: " in text
    with running(volume.drives, **advised_variable(text)) as server:
        assert objects_of(server) == FIRST
