"""`ls`. Scripts cut its lines with awk and grep, so the columns are those of MinIO's client."""

from collections.abc import Iterator
from datetime import UTC, datetime
from urllib.parse import unquote_plus
from xml.etree.ElementTree import Element

from dynafs.api.sizes import human_size
from dynafs.cli.minio.mc.store import Store


def lines_of(store: Store, bucket: str, prefix: str) -> Iterator[str]:
    """Yield a line for each bucket, or for each object and folder at a prefix. Raises Failed."""
    if not bucket:
        for entry in store.document("ListAllMyBucketsResult", "").iterfind("{*}Buckets/{*}Bucket"):
            yield _line(entry.findtext("{*}CreationDate"), 0, f"{entry.findtext('{*}Name')}/")
        return
    if prefix and not prefix.endswith("/") and next(_entries(store, bucket, f"{prefix}/"), None) is not None:
        prefix += "/"
    folder = prefix[: prefix.rfind("/") + 1]
    for entry in _entries(store, bucket, prefix):
        key = unquote_plus(entry.findtext("{*}Key", "") or entry.findtext("{*}Prefix", ""))
        columns = [entry.findtext("{*}StorageClass"), key.removeprefix(folder) or "/"]
        size_bytes = int(entry.findtext("{*}Size", "0"))
        yield _line(entry.findtext("{*}LastModified"), size_bytes, " ".join(filter(None, columns)))


def _entries(store: Store, bucket: str, prefix: str) -> Iterator[Element]:
    query = {"list-type": "2", "prefix": prefix, "delimiter": "/", "encoding-type": "url"}
    while True:
        page = store.document("ListBucketResult", bucket, query)
        yield from page.iterfind("{*}Contents")
        yield from page.iterfind("{*}CommonPrefixes")
        if not (token := page.findtext("{*}NextContinuationToken")):
            return
        query["continuation-token"] = token


def _line(written: str | None, size_bytes: int, name: str) -> str:
    """A folder has no time, and gets the present one."""
    moment = datetime.fromisoformat(written) if written else datetime.now(UTC)
    return f"[{moment:%Y-%m-%d %H:%M:%S} UTC] {human_size(size_bytes).replace(' ', ''):>6} {name}"
