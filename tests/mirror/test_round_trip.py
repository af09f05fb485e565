"""Property: whatever one API accepts survives a backup to dynafs and its restore."""

import re
from collections import defaultdict
from random import Random
from urllib.parse import unquote

import pytest

from dynafs.core.files.version import HEADER_FIELDS
from tests.mirror.odd_files import PATHS, WAYS, Bucket, File, put_tags, random_path, random_tags
from tests.support.mirror.sites import changes, mirror

pytestmark = pytest.mark.asyncio(loop_scope="module")

MARKER = "delete marker"


async def fill(bucket, rng, *, is_versioned):
    """Write files; return {path: its history}. An unversioned bucket gets all odd paths, and a versioned one a file
    with the most that each way takes."""
    written = defaultdict(list)
    paths = ["k", *rng.sample(PATHS, 4 if is_versioned else len(PATHS)), *(random_path(rng) for _ in range(4))]
    full = rng.sample(WAYS, len(WAYS) if is_versioned else 1)
    steps = [(rng.choice([one for one in paths if way.takes(one)]), way, True) for way in full]
    others = [(path, rng.choice([way for way in WAYS if way.takes(path)]), False) for path in paths]
    for number, (path, way, is_full) in enumerate(others + steps):
        while is_versioned and rng.random() < 0.2:
            await bucket.s3("DELETE", path)
            written[path].append(MARKER)
        file = way.random_file(rng, is_full=is_full)
        await way.write(bucket, path, file)
        if number == len(others) or rng.random() < 0.1:
            file = file._replace(tags=random_tags(rng, is_full=number == len(others)))
            await put_tags(bucket, path, file.tags)
        written[path] = [*written[path], file] if is_versioned else [file]
    for path in rng.sample(paths, 4) if is_versioned else ():
        await bucket.s3("DELETE", path)
        written[path].append(MARKER)
    return written


async def histories(bucket):
    """Return what the native API shows, as `fill` does."""
    found = defaultdict(list)
    listing = (await bucket.s3("GET", "", "?versions&encoding-type=url")).body.decode()
    for kind, key, version_id in re.findall("<(Version|DeleteMarker)><Key>(.*?)</Key><VersionId>(.*?)<", listing):
        path = unquote(key)
        found[path].insert(0, await read(bucket, path, version_id) if kind == "Version" else MARKER)
    return found


async def read(bucket, path, version_id):
    answer = await bucket.native("GET", f"files/{bucket.at(path)}?version_id={version_id}")
    headers = {name: value.decode() for name, value in answer.fields}
    fields = {name: headers[name.lower()] for name in ("Content-Type", *HEADER_FIELDS) if name.lower() in headers}
    if fields["Cache-Control"] == "no-cache":
        del fields["Cache-Control"]
    metadata = {name.removeprefix("x-meta-"): value for name, value in headers.items() if name.startswith("x-meta-")}
    tags = (await bucket.s3("GET", path, f"?tagging&versionId={version_id}")).body.decode()
    return File(answer.body, fields, metadata, dict(re.findall("<Key>(.*?)</Key><Value>(.*?)</Value>", tags)))


def assert_same(found, wanted):
    """Compare piece by piece: a diff of everything would take minutes."""
    assert found.keys() == wanted.keys()
    for path, history in wanted.items():
        assert len(found[path]) == len(history), path
        for copy, original in zip(found[path], history, strict=True):
            if MARKER in (copy, original):
                assert copy == original, path
                continue
            assert copy.body == original.body, path
            assert copy.fields == original.fields or not original.fields, path  # the command guesses the type
            assert (copy.metadata, copy.tags) == (original.metadata, original.tags), path


@pytest.mark.parametrize("is_versioned", [False, True])
async def test_whatever_was_accepted_is_backed_up_and_restored(here, there, bucket, lose_state, effort, is_versioned):
    for seed in range(effort):
        name = f"{bucket}-{seed}"
        main, backup, restored = Bucket(here, name), Bucket(there, name), Bucket(here, f"{name}-restored")
        await here.create(name, versioned=is_versioned)
        written = await fill(main, Random(f"{seed} {is_versioned}"), is_versioned=is_versioned)
        stored = await histories(main)
        assert_same({path: stored[path] for path in stored.keys() - {"source"}}, written)

        report = await mirror(f"here:{name}", "there:", "--verify")
        assert [note["text"] for note in report["notes"] if "ETag" not in note["text"]] == []
        # A write that only a new listing shows to have succeeded does not count as a copy.
        assert report["counts"]["copied"] == sum(one != MARKER for history in stored.values() for one in history)
        assert_same(await histories(backup), stored)
        assert changes(await mirror(f"here:{name}", "there:")) == {}
        lose_state()
        assert changes(await mirror(f"here:{name}", "there:")) == {}

        await mirror(f"there:{name}", f"here:{restored.name}", "--verify")
        assert_same(await histories(restored), stored)
