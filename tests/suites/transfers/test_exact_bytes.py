"""Success means that the destination holds exactly the source's bytes.

Each way to transfer meets each kind of source, each fault, and each change of the source at the moment of the fault.
"""

import os
from contextlib import contextmanager
from itertools import count, product
from pathlib import Path
from threading import Thread

import pytest

from dynafs.errors import ContentMismatch, SourceChanged
from tests.suites.transfers.link import PART
from tests.suites.transfers.ways import FAILURES
from tests.support.encryption import turn_encryption_on
from tests.support.local_cluster import shares_cluster

pytestmark = shares_cluster

PREVIOUS = b"what the destination had"
SIZES = {"empty": 0, "small": 3001, "large": 4 * PART + 5, "pipe": 3001, "fifo": 3001}
FILES, STREAMS = ("empty", "small", "large"), ("pipe", "fifo")
#: {way: (its kinds of source, those that it retries)}
UPLOADS = {
    "client_put": (FILES + STREAMS, ()),
    "client_upload": (FILES + STREAMS, FILES),
    "put": (FILES + STREAMS, ("large",)),
    "put_stdin": (("small", "pipe"), ()),
    "put_folder": (("small",), FILES),  # large files take the code of `put`
    "sync_up": (FILES, FILES),
    "fsspec_put": (FILES + STREAMS, FILES),
    "fsspec_pipe": (("empty", "small"), FILES),
    "fsspec_write": (FILES, FILES),
    "console": (FILES, FILES),
}
#: {way: (the options by which it selects a version, whether it retries)}
DOWNLOADS = {
    "client_get": (("version_id", "version"), False),
    "client_download": (("version_id", "version"), True),
    "get": (("version_id", "version"), False),
    "cat": (("version_id",), False),
    "get_folder": ((), True),
    "sync_down": ((), True),
    "fsspec_get": (("version_id", "version"), True),
    "fsspec_cat": (("version_id", "version"), True),
    "fsspec_read": (("version_id", "version"), True),
}
LAST_BYTES, COMMIT = "PUT (/v1/files/.*|.*/parts/5)", "PUT /v1/files/.*|POST .*/complete"
#: After "interrupted", the call is made again.
UPLOAD_FAULTS = [
    (LAST_BYTES, "none"),
    (LAST_BYTES, "request lost"),
    (LAST_BYTES, "overtaken"),
    (COMMIT, "response cut"),
    (COMMIT, "interrupted"),
]
_folders = (f"case-{number}" for number in count())


def overwrite_and_restore_time(file):
    before = file.stat()
    with file.open("r+b") as opened:
        opened.write(os.urandom(before.st_size))
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    while file.stat().st_ctime_ns == before.st_ctime_ns:  # the kernel's clock has not ticked yet
        file.chmod(before.st_mode)


def replace_by_shorter(file):
    other = file.with_name("other")
    other.write_bytes(os.urandom(file.stat().st_size // 2))
    other.replace(file)


CHANGES = {
    "same bytes": lambda file: file.chmod(0o600),
    "grown": lambda file: file.write_bytes(os.urandom(file.stat().st_size + 9)),
    "backdated": overwrite_and_restore_time,
    "replaced": replace_by_shorter,
}


def new_place(tmp_path, bucket="plain"):
    """Return a local path and the name of an object."""
    folder = tmp_path / next(_folders)
    folder.mkdir()
    return folder / "f", f"{bucket}/{folder.name}/f"


@contextmanager
def source_of(kind, file):
    """Yield a path with the bytes of a file."""
    if kind == "pipe":
        reading, writing = os.pipe()
        os.write(writing, file.read_bytes())
        os.close(writing)
        with os.fdopen(reading, "rb"):
            yield Path(f"/dev/fd/{reading}")
    elif kind == "fifo":
        fifo = file.with_name(next(_folders))
        os.mkfifo(fifo)
        Thread(target=fifo.write_bytes, args=[file.read_bytes()], daemon=True).start()
        yield fifo
    else:
        yield file


async def failure_of(transfer):
    try:
        await transfer
    except FAILURES as error:
        return repr(error)
    return None


def judge(found, states, failure, must_succeed):
    """Return what is wrong with a destination. states: the contents that the source had during the call."""
    if found not in states and not (failure and found == PREVIOUS):
        return f"{len(found)} wrong bytes after {failure or 'success'}"
    return failure if must_succeed else None


async def upload_problem(ways, tmp_path, way, kind, moment, fault, change):
    file, name = new_place(tmp_path)
    states = [os.urandom(SIZES[kind])]
    file.write_bytes(states[0])
    await ways.direct.put(*name.split("/", 1), PREVIOUS)

    async def meanwhile():
        CHANGES[change](file)
        states.append(file.read_bytes())

    async def upload():
        with source_of(kind, file) as source:
            return await failure_of(getattr(ways, way)(source, name))

    ways.link.plan(moment, fault, meanwhile)
    failure = await upload()
    assert ways.link.has_struck, failure
    must_succeed = change == "same bytes" and (fault == "none" or kind in UPLOADS[way][1])
    if fault == "interrupted":
        del states[0]
        failure = await upload()
        must_succeed = True
    return judge(await ways.direct.get(*name.split("/", 1)), states, failure, must_succeed)


@pytest.mark.parametrize(("way", "kind"), [(way, kind) for way, (kinds, _) in UPLOADS.items() for kind in kinds])
async def test_uploads(ways, tmp_path, way, kind):
    can_change = kind in ("small", "large") and way not in ("fsspec_pipe", "fsspec_write")
    problems = []
    for (moment, fault), change in product(UPLOAD_FAULTS, CHANGES if can_change else ["same bytes"]):
        if problem := await upload_problem(ways, tmp_path, way, kind, moment, fault, change):
            problems.append(f"{fault}, {change}: {problem}")
    assert not problems, "\n".join(problems)


async def download_problem(ways, tmp_path, way, option, fault, change):
    file, name = new_place(tmp_path, "versioned" if option == "version_id" else "plain")
    remote = name.split("/", 1)
    file.write_bytes(PREVIOUS)
    first, second = os.urandom(PART + 5), os.urandom(PART + 5)
    stored = await ways.direct.put(*remote, first)

    async def meanwhile():
        if change == "replaced":
            await ways.direct.put(*remote, second)
        elif change == "deleted":
            await ways.direct.delete(*remote)

    ways.link.plan(f"GET /v1/files/{name}", fault, meanwhile)
    failure = await failure_of(getattr(ways, way)(file, name, **({option: getattr(stored, option)} if option else {})))
    assert ways.link.has_struck, failure
    must_succeed = (change == "none" or option == "version_id") and (fault == "none" or DOWNLOADS[way][1])
    return judge(file.read_bytes(), [first] if option else [first, second], failure, must_succeed)


@pytest.mark.parametrize(
    ("way", "option"), [(way, option) for way, (options, _) in DOWNLOADS.items() for option in (None, *options)]
)
async def test_downloads(ways, tmp_path, way, option):
    problems = []
    for fault, change in product(("none", "request lost", "busy", "response cut"), ("none", "replaced", "deleted")):
        if problem := await download_problem(ways, tmp_path, way, option, fault, change):
            problems.append(f"{fault}, {change}: {problem}")
    assert not problems, "\n".join(problems)


async def interrupted(ways, tmp_path, way, bucket="plain", **options):
    """Return the file and the name of an upload that has all its parts."""
    file, name = new_place(tmp_path, bucket)
    file.write_bytes(os.urandom(SIZES["large"]))
    ways.link.plan(COMMIT, "interrupted")
    assert await failure_of(getattr(ways, way)(file, name, **options))
    ways.link.requests.clear()
    return file, name


def has_sent_parts(ways):
    return any("/parts/" in line for line in ways.link.requests)


@pytest.mark.parametrize("way", ["client_upload", "put", "sync_up", "console"])
async def test_an_upload_resumes_unless_it_lacks_encryption(ways, cluster, own_bucket, tmp_path, way):
    upload = getattr(ways, way)
    await upload(*await interrupted(ways, tmp_path, way, own_bucket))
    assert not has_sent_parts(ways)
    file, name = await interrupted(ways, tmp_path, way, own_bucket)
    await turn_encryption_on(cluster)
    await cluster.nodes["n1"].services.keyring.set_default(own_bucket, is_on=True)
    await upload(file, name)
    assert (await ways.direct.describe(*name.split("/", 1))).encryption == "SSE-S3"
    assert [one async for one in ways.direct.list_uploads(own_bucket)] == []
    await upload(*await interrupted(ways, tmp_path, way, own_bucket))
    assert not has_sent_parts(ways)


@pytest.mark.parametrize("metadata", [{"Day": "1"}, {"Day": "2"}, {}], ids=["same", "other", "none"])
async def test_a_resumed_upload_has_the_metadata_of_the_last_call(ways, tmp_path, metadata):
    file, name = await interrupted(ways, tmp_path, "client_upload", metadata={"Day": "1"})
    await ways.client_upload(file, name, metadata=metadata)
    assert (await ways.direct.stat(*name.split("/", 1))).metadata.get("day") == metadata.get("Day")
    assert has_sent_parts(ways) == (metadata != {"Day": "1"})


async def test_a_part_that_another_program_adds_is_reported(ways, tmp_path):
    file, name = await interrupted(ways, tmp_path, "client_upload")
    (upload,) = [one async for one in ways.direct.list_uploads(*name.split("/", 1))]
    ways.link.plan(COMMIT, "busy", lambda: ways.direct.put_part(upload.id, 6, b"late", 4))
    with pytest.raises(ContentMismatch, match="another program"):
        await ways.client_upload(file, name)


async def test_a_file_that_changes_within_one_request_is_not_stored(ways, tmp_path):
    """The link cannot time this, since the sockets take the whole file at once."""
    file, name = new_place(tmp_path)
    remote = name.split("/", 1)
    contents = os.urandom((1 << 20) + 100)
    file.write_bytes(contents)
    await ways.direct.put(*remote, file, on_progress=lambda _: file.chmod(0o600))
    with pytest.raises(SourceChanged):
        await ways.direct.put(*remote, file, on_progress=lambda _: overwrite_and_restore_time(file))
    assert await ways.direct.get(*remote) == contents
