"""dynafs starts while the real MinIO still runs out of its sight, as in a rolling update on Kubernetes."""

import re
from contextlib import ExitStack
from itertools import count

import pytest

from tests.support.minio_switch import OBJECTS, Switch, objects_of, put
from tests.support.waiting import until
from tools.stress.migration.servers import ServerEnded

LATE = {"docs/late.txt": b"acknowledged", "docs/a.txt": b"overwritten", "new/d.txt": b"in a new bucket"}


def status_of(switch):
    return switch.command("--data", switch.data, "status")[1]


async def test_upload_that_minio_acknowledges_after_the_import_is_announced_and_then_carried(tmp_path):
    switch = Switch(tmp_path, is_in_place=True)
    with switch.minio(is_visible=False) as minio:
        put(minio, OBJECTS)
        with switch.dynafs() as dynafs:
            assert objects_of(dynafs) == OBJECTS
            put(minio, LATE)
            await until(lambda: "MinIO" in status_of(switch), within_s=60)
    with switch.dynafs() as dynafs:
        assert objects_of(dynafs) == OBJECTS | LATE
        assert "MinIO" not in status_of(switch)


def test_such_an_upload_is_refused_once_a_client_has_written(tmp_path):
    switch = Switch(tmp_path, is_in_place=True)
    with switch.minio(is_visible=False) as minio:
        put(minio, OBJECTS)
        with switch.dynafs() as dynafs:
            put(dynafs, {"docs/a.txt": b"only in dynafs"})
            put(minio, LATE)
    with pytest.raises(ServerEnded, match="MinIO has changed"), switch.dynafs():
        pass


def test_writes_of_minio_during_the_first_start_are_all_carried(tmp_path):
    switch = Switch(tmp_path, is_in_place=True)
    written = dict(OBJECTS)
    with ExitStack() as stack:
        with switch.minio(is_visible=False) as minio:
            put(minio, OBJECTS)
            dynafs = stack.enter_context(switch.dynafs(is_awaited=False))
            for number in count():
                # On a busy machine, a pass can fit between two of these writes.
                if dynafs.process.poll() or re.search(r"import\.(waiting|completed)", dynafs.log.read_text()):
                    break
                more = {f"docs/{number % 50}": b"%d" % number}
                put(minio, more)
                written |= more
        dynafs.wait_until_serving()
    with switch.dynafs() as dynafs:
        assert objects_of(dynafs) == written
