"""No new node starts inside the directory of another one."""

import pytest

from dynafs.local.storage.directory import DataDirectory
from tests.support.commands import start_command
from tests.support.waiting import until


@pytest.mark.parametrize(
    "options",
    [
        "--data={outer}/2",
        "--data={link}/new/node-2",
        "--data={own} --data={outer}/2",
        "--data={own} --set=storage.index_dir={outer}/ssd",
        "--data={own} --nodes-per-disk=2 --set=storage.index_dir={outer}/ssd",
    ],
)
async def test_serve_refuses_and_writes_nothing(box, tmp_path, options):
    own, outer, link = (tmp_path / name for name in ("own", "outer", "link"))
    DataDirectory(outer, "test", "a", "00000000").close()
    (outer / "disks").mkdir()
    link.symlink_to(outer / "disks")
    before = set(outer.rglob("*"))
    words = options.format(own=own, outer=outer, link=link).split()
    with box.log.open("w") as log:
        box.process = await start_command("serve", *words, stdout=log, stderr=log, variables=box.variables)
    await until(lambda: box.process.returncode is not None or box.events("node.started"))
    assert box.process.returncode == 2
    assert f"is inside {outer}, which belongs to node a" in " ".join(box.log.read_text().split())
    assert set(outer.rglob("*")) == before
    assert not own.exists()


@pytest.mark.everyday
async def test_files_that_only_have_our_names_block_no_start(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    cluster.path.mkdir(exist_ok=True)
    for name in ("dynafs.json", "owner.json"):
        (cluster.path / name).write_text('{"url": "http://localhost"}')
    await cluster.start()
