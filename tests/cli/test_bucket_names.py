"""A bucket whose name S3 refuses is made, with a warning."""

import json

import pytest

from tests.support.cli.in_process import dynafs


@pytest.fixture
async def url(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    return cluster.url()


async def test_mb_warns(url):
    for name in ("Work_Files", "ab", "a..b", "10.0.0.1", "xn--a", "logs-", "a-s3alias"):
        code, out, err = await dynafs("mb", name, "--json", url=url)
        assert (code, json.loads(out)["bucket"]) == (0, name)
        assert err.startswith(f"warning: {name}: S3 refuses to create a bucket of this name")
        assert "--map-bucket" in err
    assert (await dynafs("mb", "work-files.2", url=url))[::2] == (0, "")


async def test_apply_warns_only_when_it_makes_the_bucket(url):
    spec = b"[buckets.Work_Files]\n[buckets.good]\n"
    for expected in (1, 0):
        code, _, err = await dynafs("apply", "-f", "-", "--yes", url=url, data=spec)
        assert (code, err.count("S3 refuses"), err.count("Work_Files")) == (0, expected, expected)


async def test_writes_warn_when_they_make_the_bucket(url, tmp_path):
    (folder := tmp_path / "local").mkdir()
    (folder / "a").write_text("a")
    for words in (["put", folder / "a", "A/a"], ["sync", folder, "s3://B"], ["cp", "A/a", "C/a"], ["mv", "B/a", "D/a"]):
        code, _, err = await dynafs(*words, url=url)
        assert (code, err.count("S3 refuses")) == (0, 1), words
    assert (await dynafs("put", folder / "a", "A/b", url=url))[::2] == (0, "")
