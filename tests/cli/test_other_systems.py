"""The command and the Python client without what macOS and Windows lack, against a real node."""

import asyncio
import json
import os
import tomllib
from pathlib import Path

import pytest
import pytest_asyncio
from packaging.requirements import Requirement

from dynafs.client import DynafsClient
from dynafs.client.part_upload import PART_SIZE_BYTES
from tests.support.mirror.sites import site
from tests.support.other_systems import NODE_PACKAGES, WITH_CREATION_TIMES, other_system
from tests.support.s3.servers import SECRET

pytestmark = pytest.mark.asyncio(loop_scope="module")

NOT_ON_WINDOWS = ["..\\up", "a\\b", "C:x", "C:/x", "a:stream", "NUL", "d/com1.txt", "con /x", "dot.", ".. /up", "a?"]


@pytest_asyncio.fixture(scope="module", loop_scope="module", params=["darwin", "win32"])
async def laptop(request, tmp_path_factory):
    path = tmp_path_factory.mktemp(request.param)
    async with site(path / "node") as store:
        url = store.server.cluster.url()
        variables = {"AWS_ACCESS_KEY_ID": "tester", "AWS_SECRET_ACCESS_KEY": SECRET}
        async with (
            other_system(request.param, path / "home", DYNAFS_URL=url, **variables) as system,
            DynafsClient(url) as client,
        ):
            system.client, system.s3_url, system.is_windows = client, store.url, request.param == "win32"
            yield system


def files_in(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.parametrize("platform", ["darwin", "win32", "linux"])
async def test_only_linux_installs_the_packages_of_a_node(platform):
    project = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text())["project"]
    machine = {"sys_platform": platform, "platform_machine": "x86_64"}
    wanted = [
        one for one in map(Requirement, project["dependencies"]) if not one.marker or one.marker.evaluate(machine)
    ]
    assert {one.name for one in wanted} & set(NODE_PACKAGES) == set(NODE_PACKAGES if platform == "linux" else ())


async def test_files_go_in_and_out(laptop):
    sent = {"small": b"a\r\nb\x1a", "empty": b"", "sub/large": os.urandom(PART_SIZE_BYTES + 9)}
    (laptop.home / "up/sub").mkdir(parents=True)
    for name, data in sent.items():
        (laptop.home / "up" / name).write_bytes(data)
    await laptop.ok("sync", "./up", "files/up")
    await laptop.ok("get", "-r", "files/up", "down")
    assert files_in(laptop.home / "down") == sent
    await laptop.ok("get", "files/up/small", "down/empty")
    assert (laptop.home / "down/empty").read_bytes() == sent["small"]
    await laptop.ok("get", "files/up/small", os.devnull)
    assert (await laptop.run("get", "files/up/missing", "down/missing"))[0] == 1
    assert files_in(laptop.home / "down").keys() == sent.keys()


#: Typer goes by `os.name`, which pathlib must not see changed.
AS_TYPER_SEES_WINDOWS = """
import os, sys, types, typer.core
from dynafs.__main__ import run
if sys.platform == "win32":
    typer.core.os = types.SimpleNamespace(**vars(os) | {"name": "nt"})
os.environ["NAME"], sys.argv = "other", ["dynafs", *%r]
run()
"""


async def names_in(laptop, bucket):
    return [one.path async for one in laptop.client.list(bucket)]


@pytest.mark.parametrize(("bucket", "name"), [("variable", "$NAME"), ("wildcard", "o*")])
async def test_name_of_an_object_is_not_expanded(laptop, bucket, name):
    (laptop.home / bucket).mkdir()
    (laptop.home / bucket / "other").touch()
    for path in (name, "other"):
        await laptop.client.put(bucket, path, b"x")
    await laptop.python(AS_TYPER_SEES_WINDOWS % ["rm", f"{bucket}/{name}"])
    assert await names_in(laptop, bucket) == ["other"]


async def test_wildcards_in_local_sources_are_expanded_where_no_shell_does_it(laptop):
    (laptop.home / "[x]").mkdir()
    for name in ("a.txt", "b.txt", "c1", "c[1]"):
        (laptop.home / "[x]" / name).touch()
    await laptop.run("put", "~/[x]/c[1]", "~/[x]/*.txt", "globbed/")
    assert await names_in(laptop, "globbed") == ["a.txt", "b.txt"] * laptop.is_windows + ["c[1]"]


async def test_sync_uploads_an_edit_that_keeps_size_and_time(laptop):
    (laptop.home / "edited").mkdir()
    for text in ("old", "new"):
        (laptop.home / "edited/a").write_text(text)
        os.utime(laptop.home / "edited/a", (1, 1))
        await laptop.python(WITH_CREATION_TIMES % (1, ["./edited", "edits/"]))
    assert await laptop.ok("cat", "edits/a") == "new"


async def test_sync_replaces_a_file_whose_listing_lacks_its_creation_time(laptop):
    (laptop.home / "stale").mkdir()
    (laptop.home / "stale/a").write_text("old")
    await laptop.client.put("fresh", "a", b"newer")
    await laptop.python(WITH_CREATION_TIMES % (0, ["fresh/", "./stale"]))
    assert files_in(laptop.home / "stale") == {"a": b"newer"}


async def test_pipe_is_uploaded(laptop):
    os.mkfifo(pipe := laptop.home / "pipe")
    for source, stdin in (("-", pipe), (pipe, os.devnull)):
        writer = await asyncio.create_subprocess_exec("sh", "-c", 'echo "from $1" > "$0"', pipe, source)
        try:
            await laptop.ok("put", source, "pipes/x", stdin=stdin)
        except BaseException:
            writer.kill()
            raise
        finally:
            await writer.wait()
        assert await laptop.ok("cat", "pipes/x") == f"from {source}\n"


async def test_interrupt_ends_an_upload_from_a_silent_pipe(laptop):
    code = """
import asyncio, os, signal, sys
from dynafs.__main__ import run
from dynafs.client.source import LocalSource
os.dup2(os.pipe()[0], 0)
pieces = LocalSource.pieces
def interrupted(source):
    asyncio.get_running_loop().call_later(0.05, signal.raise_signal, signal.SIGINT)
    return pieces(source)
LocalSource.pieces, sys.argv = interrupted, ["dynafs", "put", "-", "pipes/never"]
try:
    run()
except SystemExit as ended:
    print(ended.code)
"""
    assert await laptop.python(code) == "130\n"


async def test_commands_of_a_node_are_refused(laptop):
    for command in ("serve --data d", "dev", "config check", "storage rebuild-index", "machine init-disk d", "attach"):
        code, _, err = await laptop.run(*command.split())
        assert (code, "needs Linux" in err) == (2, True), err
    assert not (laptop.home / "d").exists()
    assert "--data" in await laptop.ok("serve", "--help")


async def test_operator_works_from_there(laptop):
    assert "n1" in await laptop.ok("ring", "status")
    assert "verdict" in json.loads((await laptop.run("status", "--json"))[1])
    assert "small, multipart\n" in (await laptop.run("status", "--probe", laptop.s3_url))[1]
    assert (await laptop.run("lock", "locks/one", "--", "sh", "-c", "exit 7"))[0] == 7
    await laptop.ok("encryption", "new-key", "master.key")
    assert (await laptop.run("encryption", "new-key", "master.key"))[0] == 2
    await laptop.ok("target", "set", "ops", "https://hooks.example.test/secret")
    await laptop.ok("export", "--secrets", "secrets", "--output", "spec.toml")
    assert any(":" in name for name in files_in(laptop.home / "secrets")) != laptop.is_windows
    await laptop.ok("apply", "-f", "spec.toml")


async def test_mirror_runs_once_at_a_time(laptop):
    await laptop.client.put("original", "a", b"a")
    await laptop.ok("mirror", f"{laptop.s3_url}/original", f"{laptop.s3_url}/copy")
    assert await laptop.ok("cat", "copy/a") == "a"
    code = """
from pathlib import Path
from dynafs.errors import RequestInvalid
from dynafs.mirror.ledger import Ledger
first = Ledger(Path("state/ledger"), is_dry_run=False)
try:
    Ledger(Path("state/ledger"), is_dry_run=False)
except RequestInvalid as error:
    print(error)
"""
    assert "another process is running the same mirror" in await laptop.python(code)


async def test_names_that_windows_would_misread_are_not_written(laptop):
    for name in [*NOT_ON_WINDOWS, "console", "a.b"]:
        await laptop.client.put("odd", name, b"x")
    code, _, err = await laptop.run("get", "-r", "odd", "odd")
    expected = {"console", "a.b", *(() if laptop.is_windows else NOT_ON_WINDOWS)}
    assert (bool(code), files_in(laptop.home / "odd").keys()) == (laptop.is_windows, expected), err
    assert bool((await laptop.run("get", "odd/..\\up"))[0]) == laptop.is_windows
    await laptop.ok("get", "odd/..\\up", "renamed")


async def test_names_that_differ_in_spelling_alone_do_not_replace_each_other(laptop):
    for name in ("a", "A", "\u00e9", "e\u0301", "mine", "other"):
        await laptop.client.put("case", name, b"remote")
    (folder := laptop.home / "case").mkdir()
    (folder / "Mine").write_bytes(b"local")
    (folder / "gone").write_bytes(b"local")
    code, _, err = await laptop.run("sync", "--delete", "case", "./case")
    assert (bool(code), "the same file as 'Mine'" in err) == (True, True), err
    assert files_in(folder).items() - {("gone", b"local")} == {("Mine", b"local"), ("other", b"remote")}


async def test_fsspec_reads_writes_and_checks_names(laptop):
    code = """
import os
from dynafs.filesystem import DynafsFileSystem
system = DynafsFileSystem(os.environ["DYNAFS_URL"])
system.pipe({"spec/good/x": b"1", "spec/case/x": b"", "spec/case/X": b"", "spec/device/nul": b""})
system.get("spec/good/x", "x")
system.put("x", "spec/good/y")
print(system.cat("spec/good/y"))
for folder in "good", "case", "device":
    try:
        system.get(f"spec/{folder}", f"spec-{folder}", recursive=True)
    except ValueError:
        print(folder)
"""
    assert (await laptop.python(code)).split() == ["b'1'", "case", *(["device"] if laptop.is_windows else [])]
