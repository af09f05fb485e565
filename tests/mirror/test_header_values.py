"""Header values and metadata that stores sign or limit in different ways."""

import pytest

from tests.mirror.odd_files import Bucket
from tests.mirror.sites import mirror

pytestmark = pytest.mark.asyncio(loop_scope="module")

SCREENSHOT = 'attachment; filename="9.41\u202fAM.png"'
SPACED = {"ContentType": "text/plain;\tcharset=utf-8", "CacheControl": "a,  b", "Metadata": {"a": "b  c\td"}}


@pytest.mark.parametrize(
    ("name", "value"),
    [("Content-Disposition", SCREENSHOT), ("Content-Type", "text/plain;\tcharset=utf-8"),
     ("Content-Encoding", "gzip,br"), ("Content-Encoding", "application/octet-stream"),
     ],#NOTAWS
)  # fmt: skip
async def test_header_goes_to_minio_and_back(here, there, bucket, minio, name, value):
    await here.create(bucket)
    await here.write(bucket, "a", **{name.replace("-", ""): value})
    copy = minio.bucket_name()
    for source, target in ((f"here:{bucket}", f"minio:{copy}"), (f"minio:{copy}", f"there:{bucket}")):
        await mirror(source, target, "--verify")
    assert (await Bucket(there, bucket).s3("GET", "k")).value(name) == value


async def test_unicode_space_is_copied_to_dynafs(here, there, bucket):
    await here.create(bucket)
    await here.write(bucket, "a", ContentDisposition=SCREENSHOT)
    await mirror(f"here:{bucket}", "there:", "--verify")
    assert (await Bucket(there, bucket).s3("GET", "k")).value("Content-Disposition") == SCREENSHOT


async def test_runs_of_spaces_are_signed_as_garage_wants_them(here, bucket, garage):
    await here.create(bucket)
    await here.write(bucket, "a", **SPACED)
    await here.multipart(bucket, "parts", b"a", **SPACED)
    copy = garage.bucket_name()
    await mirror(f"here:{bucket}", f"garage:{copy}", "--no-settings")
    for key in ("k", "parts"):
        assert SPACED.items() <= garage.s3.head_object(Bucket=copy, Key=key).items()


async def test_response_with_more_than_100_headers_is_read(here, there, bucket):
    await here.create(bucket)
    await here.write(bucket, "a", Metadata={f"n{number}": "v" for number in range(100)})
    report = await mirror(f"here:{bucket}", "there:", "--verify")
    assert (report["counts"]["verified"], report["notes"]) == (1, [])
