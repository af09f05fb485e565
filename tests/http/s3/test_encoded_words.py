"""Metadata beyond ASCII, which many clients cannot read in header fields."""

from typing import Any

import pytest
from aiohttp import ClientSession

from dynafs.core.files.encoded_words import decoded, encoded
from tests.support.s3.servers import TOKEN, S3Client, S3Cluster

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ("=?UTF-8?B?w6k=?=", "é"),
        ("=?UTF-8?B?5ZWG5ZOB?=", "商品"),
        ("=?UTF-8?B?OeKAr0FN?=", "9\u202fAM"),
        ("=?UTF-8?B?w6kJw6k=?=", "é\té"),
        # Not what the API sends: ASCII, a line break, no UTF-8, no base64, another form of word.
        ("=?UTF-8?B?YWJj?=", None),
        ("=?UTF-8?B?w6kK?=", None),
        ("=?UTF-8?B?6Q==?=", None),
        ("=?UTF-8?B?w6k?=", None),
        ("=?UTF-8?Q?=C3=A9?=", None),
        ("a =?UTF-8?B?w6k=?=", None),
    ],
)
def test_values_in_ascii_come_back_unchanged(value: str, text: str | None) -> None:
    """Words that the API sends are stored as their text."""
    assert decoded(value) == (text or value)
    assert encoded(decoded(value)) == value


def _name_author(params: dict[str, Any], **_: object) -> None:
    params["headers"]["x-amz-meta-by"] = "é"


async def test_text_beyond_ascii_is_sent_in_ascii(own: tuple[S3Cluster, S3Client]) -> None:
    """Also when a client writes back the metadata that it has read, as copies of large files do."""
    server, s3 = own
    # boto3 itself refuses such text.
    s3.boto.meta.events.register_first("before-call.s3.PutObject", _name_author)
    await s3.put_object(Bucket="own", Key="a", Body=b"text")
    s3.boto.meta.events.unregister("before-call.s3.PutObject", _name_author)
    found = (await s3.head_object(Bucket="own", Key="a"))["Metadata"]
    assert found == {"by": "=?UTF-8?B?w6k=?="}
    await s3.put_object(Bucket="own", Key="b", Body=b"text", Metadata=found)
    assert (await s3.get_object(Bucket="own", Key="b"))["Metadata"] == found
    url, fields = f"{server.cluster.url()}/v1/metadata/own/b", {"Authorization": f"Bearer {TOKEN}"}
    async with ClientSession() as session, session.get(url, headers=fields) as answer:
        assert (await answer.json())["metadata"] == {"by": "é"}
