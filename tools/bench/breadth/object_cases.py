"""The rows that write, read, copy and delete single objects."""

import os
import random
import time
from collections.abc import Callable
from typing import Any

from tools.bench.breadth.case import SMALL_BYTES, Steps, case, expect, sized
from tools.bench.breadth.fixtures import plain_bucket, public_object, versioned_bucket, wide_object
from tools.bench.breadth.s3 import S3, Fields, expect_status, place
from tools.bench.machine import KIB, MIB
from tools.bench.s3_requests import BUCKET

SSE_C = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
METADATA = {f"m{number}": "x" * 40 for number in range(10)}
TAGS = [{"Key": f"k{number}", "Value": f"v{number}"} for number in range(5)]
#: Longer than a node keeps anything ready for the next write.
PAUSE_S = 5


def put(
    s3: S3,
    name: str,
    size_bytes: int = SMALL_BYTES,
    bucket: Callable[[S3], str] = plain_bucket,
    *,
    is_overwrite: bool = False,
    **options: Any,
) -> Steps:
    """Store an object, and read it back."""
    at = place(name if size_bytes else f"{name}/", s3.once(bucket))
    if is_overwrite:
        s3.store(at)
    yield
    stored = s3.store(at, size_bytes, **options)
    yield
    key = {field: value for field, value in options.items() if field in SSE_C}
    wanted = {field: stored.get(field) for field in ("Body", "ETag", "VersionId")}
    expect(s3.get_object(**at, **key), wanted | {"Metadata": options.get("Metadata", {})})


def _put_after_pause(s3: S3, name: str) -> Steps:
    s3.store(place(f"{name}-before"))
    time.sleep(PAUSE_S)
    yield from put(s3, name)


def _put_if_match(s3: S3, name: str) -> Steps:
    yield from put(s3, name, IfMatch=s3.store(place(name))["ETag"])


def _put_refused(s3: S3, name: str) -> Steps:
    body = s3.store(place(name))["Body"]
    yield
    expect_status(412, s3.store, at=place(name), IfNoneMatch="*")
    yield
    s3.expect_body(place(name), body)


def _put_form(s3: S3, name: str) -> Steps:
    form, body = s3.boto.generate_presigned_post(BUCKET, name), os.urandom(100_000)
    yield
    s3.send("POST", form["url"], 204, fields=form["fields"] | {"file": ("f", body)})
    yield
    s3.expect_body(place(name), body)


def _put_presigned(s3: S3, name: str) -> Steps:
    url, body = s3.boto.generate_presigned_url("put_object", place(name)), os.urandom(SMALL_BYTES)
    yield
    s3.send("PUT", url, body=body)
    yield
    s3.expect_body(place(name), body)


def _get_first(s3: S3, name: str, size_bytes: int, **options: Any) -> Steps:
    body = s3.store(place(name), size_bytes, **options)["Body"]
    yield
    s3.expect_body(place(name), body, **options)


def _read_objects(_: S3) -> dict[int, bytes]:
    """Return the place for {size: the contents of an object that has been read}."""
    return {}


def _get_again(s3: S3, _: str, size_bytes: int) -> Steps:
    at, bodies = place(f"again-{size_bytes}"), s3.once(_read_objects)
    if size_bytes not in bodies:
        bodies[size_bytes] = s3.store(at, size_bytes)["Body"]
        s3.get_object(**at)
    yield
    s3.expect_body(at, bodies[size_bytes])


def _get_presigned(s3: S3, name: str) -> Steps:
    url, body = s3.boto.generate_presigned_url("get_object", place(name)), s3.store(place(name))["Body"]
    yield
    expect(s3.send("GET", url).data, body)


def _get_anonymous(s3: S3, _: str, **headers: str) -> Steps:
    url, body = s3.once(public_object)
    yield
    expect(s3.send("GET", url, headers=headers).data, body)


def _get_not_modified(s3: S3, name: str) -> Steps:
    etag = s3.store(place(name))["ETag"]
    yield
    expect_status(304, s3.get_object, **place(name), IfNoneMatch=etag)


def _missing(s3: S3, name: str, operation: str) -> Steps:
    yield
    expect_status(404, getattr(s3, operation), **place(name))


def _head(s3: S3, name: str) -> Steps:
    etag = s3.store(place(name))["ETag"]
    yield
    expect(s3.head_object(**place(name)), {"ETag": etag, "ContentLength": SMALL_BYTES})


def _get_attributes(s3: S3, name: str) -> Steps:
    etag = s3.store(place(name))["ETag"].strip('"')
    yield
    found = s3.get_object_attributes(**place(name), ObjectAttributes=["ETag", "ObjectSize"])
    expect(found, {"ETag": etag, "ObjectSize": SMALL_BYTES})


def _range(s3: S3, name: str, size_bytes: int) -> Steps:
    wide = s3.once(wide_object)
    start = random.Random(name).randrange(len(wide.body) - size_bytes)
    yield
    s3.expect_body(wide.at, wide.body[start : start + size_bytes], Range=f"bytes={start}-{start + size_bytes - 1}")


def _range_footer(s3: S3, _: str) -> Steps:
    wide = s3.once(wide_object)
    yield
    s3.expect_body(wide.at, wide.body[-64 * KIB :], Range=f"bytes=-{64 * KIB}")


def _get_part(s3: S3, name: str) -> Steps:
    wide = s3.once(wide_object)
    index, part_bytes = random.Random(name).randrange(len(wide.parts)), len(wide.body) // len(wide.parts)
    yield
    s3.expect_body(wide.at, wide.body[index * part_bytes : (index + 1) * part_bytes], PartNumber=index + 1)


def _head_wide(s3: S3, _: str) -> Steps:
    wide = s3.once(wide_object)
    yield
    expect(s3.head_object(**wide.at)["ContentLength"], len(wide.body))


def _copy(s3: S3, name: str, size_bytes: int) -> Steps:
    body = s3.store(place(name), size_bytes)["Body"]
    yield
    s3.copy_object(**place(f"{name}-copy"), CopySource=place(name))
    yield
    s3.expect_body(place(f"{name}-copy"), body)


def _copy_onto_itself(s3: S3, name: str) -> Steps:
    body = s3.store(place(name))["Body"]
    yield
    s3.copy_object(**place(name), CopySource=place(name), MetadataDirective="REPLACE", Metadata=METADATA)
    yield
    expect(s3.get_object(**place(name)), {"Body": body, "Metadata": METADATA})


def delete(
    s3: S3,
    name: str,
    size_bytes: int = SMALL_BYTES,
    bucket: Callable[[S3], str] = plain_bucket,
    naming: Callable[[Fields], Fields] = lambda _: {},
) -> Steps:
    """Delete an object. naming: returns further arguments, given the response to its upload."""
    at = place(name, s3.once(bucket))
    options = naming(s3.store(at, size_bytes))
    yield
    s3.delete_object(**at, **options)
    yield
    expect_status(404, s3.head_object, **at)


def _delete_missing(s3: S3, name: str) -> Steps:
    yield
    expect_status(204, s3.delete_object, **place(name))


def _expect_tags(s3: S3, name: str, tags: list[dict[str, str]]) -> None:
    expect(sorted(s3.get_object_tagging(**place(name))["TagSet"], key=lambda tag: tag["Key"]), tags)


def _tags_put(s3: S3, name: str) -> Steps:
    s3.store(place(name))
    yield
    s3.put_object_tagging(**place(name), Tagging={"TagSet": TAGS})
    yield
    _expect_tags(s3, name, TAGS)


def _tags_get(s3: S3, name: str) -> Steps:
    s3.store(place(name), Tagging="k0=v0")
    yield
    _expect_tags(s3, name, TAGS[:1])


def _tags_delete(s3: S3, name: str) -> Steps:
    s3.store(place(name), Tagging="k0=v0")
    yield
    s3.delete_object_tagging(**place(name))
    yield
    _expect_tags(s3, name, [])


def _acl_get(s3: S3, name: str) -> Steps:
    s3.store(place(name))
    yield
    expect(s3.get_object_acl(**place(name))["Grants"], [{"Permission": "FULL_CONTROL"}])


def _acl_put(s3: S3, name: str) -> Steps:
    s3.store(place(name))
    yield
    s3.put_object_acl(**place(name), ACL="private")
    yield
    # MinIO drops the connection after this refusal without saying so, which would fail the next request on it.
    s3.send("GET", f"{s3.url}/{BUCKET}/{name}", 403, headers={"Connection": "close"})


CORE = {
    **sized("put", put),
    **sized("get_first", _get_first),
    **sized("get_again", _get_again),
    **sized("copy", _copy),
    **sized("delete", delete),
    **sized("versioned_put", put, bucket=versioned_bucket),
    **sized("sse_c_put", put, **SSE_C),
    **sized("sse_c_get", _get_first, **SSE_C),
    "overwrite": case(100, put, is_overwrite=True),
    "put_empty": case(100, put, size_bytes=0),
    "put_tags_metadata": case(100, put, Tagging="a=1&b=2", Metadata=METADATA),
    "put_if_none_match": case(100, put, IfNoneMatch="*"),
    "put_if_match": case(100, _put_if_match),
    "put_sha256_3m": case(15, put, size_bytes=3 * MIB, ChecksumAlgorithm="SHA256"),
    "put_form_100k": case(50, _put_form),
    "head": case(100, _head),
    "head_missing": case(100, _missing, operation="head_object"),
    "get_missing": case(100, _missing, operation="get_object"),
    "get_not_modified": case(100, _get_not_modified),
    "get_attributes": case(100, _get_attributes),
    "get_anonymous": case(100, _get_anonymous),
    "get_new_connection": case(50, _get_anonymous, Connection="close"),
    "range_8k_of_200m": case(100, _range, size_bytes=8 * KIB),
    "range_1m_of_200m": case(40, _range, size_bytes=MIB),
    "range_8m_of_200m": case(8, _range, size_bytes=8 * MIB),
    "range_footer": case(100, _range_footer),
    "head_200m": case(100, _head_wide),
    "tags_put": case(100, _tags_put),
    "tags_get": case(100, _tags_get),
}
MORE = {
    "put_after_pause": case(1, _put_after_pause),
    "put_refused": case(50, _put_refused),
    "put_presigned": case(50, _put_presigned),
    "get_presigned": case(50, _get_presigned),
    "get_part_of_200m": case(8, _get_part),
    "copy_onto_itself": case(50, _copy_onto_itself),
    "delete_missing": case(50, _delete_missing),
    "delete_if_match": case(50, delete, naming=lambda stored: {"IfMatch": stored["ETag"]}),
    "tags_delete": case(50, _tags_delete),
    "acl_get": case(50, _acl_get),
    "acl_put": case(50, _acl_put),
}
