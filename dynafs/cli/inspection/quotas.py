"""`dynafs quota` for all buckets: how full they are, and which grow."""

import asyncio
from collections.abc import Callable
from contextlib import suppress

import msgspec
from rich.table import Table

from dynafs.api.buckets import Bucket
from dynafs.cli.output import human_size
from dynafs.cli.terminal import err, out
from dynafs.client import DynafsClient
from dynafs.core.files.quota import Quota
from dynafs.errors import DynafsError


class BucketFill(msgspec.Struct):
    """A bucket's usage, compared with its quota.

    files, size_bytes: the same as in `Bucket`.
    quota_used: the share of the quota that is used; see `Quota.share_of`.
    growth_files, growth_bytes: the bucket's growth, or None unless it is measured.
    """

    bucket: str
    files: int | None
    size_bytes: int | None
    quota: Quota
    quota_used: float | None = None
    growth_files: int | None = None
    growth_bytes: int | None = None


async def bucket_fills(client: DynafsClient, bucket: str | None, growth_s: float) -> list[BucketFill]:
    """Return one bucket or all: first those that grow most within `growth_s`, then the fullest, then the largest."""
    found = await _read(client, bucket)
    if growth_s:
        before = {one.bucket: (one.files, one.size_bytes) for one in found}
        with err.waiting(f"measuring for {growth_s:g} s"):
            await asyncio.sleep(growth_s)
        found = await _read(client, bucket)
        for one in found:
            files, size_bytes = before.get(one.bucket, (0, 0))
            one.growth_files = _minus(one.files, files)
            one.growth_bytes = _minus(one.size_bytes, size_bytes)
    return sorted(
        found, key=lambda one: (one.growth_bytes or 0, one.quota_used or 0, one.size_bytes or 0), reverse=True
    )


def _minus(after: int | None, before: int | None) -> int | None:
    return None if after is None or before is None else after - before


async def _read(client: DynafsClient, bucket: str | None) -> list[BucketFill]:
    buckets = [one async for one in client.described_buckets()] if bucket is None else [await client.bucket(bucket)]
    uploads_bytes = await _counted_uploads(client, {one.bucket for one in buckets if one.quota_counts_uploads})
    return [_fill_of(one, uploads_bytes.get(one.bucket, 0)) for one in buckets]


def _fill_of(one: Bucket, uploads_bytes: int) -> BucketFill:
    found = BucketFill(one.bucket, one.files, one.size_bytes, one.quota)
    if one.files is not None and one.size_bytes is not None:
        found.quota_used = one.quota.share_of(one.files, one.size_bytes + uploads_bytes)
    return found


async def _counted_uploads(client: DynafsClient, buckets: set[str]) -> dict[str, int]:
    if not buckets:
        return {}
    with suppress(DynafsError):
        # A refusal would be in the audit log.
        if {"inspect", "operate"}.intersection((await client.session()).rights):
            return {one.bucket: one.uploads_bytes for one in (await client.space()).buckets if one.bucket in buckets}
    err.warn(f"not included: the incomplete uploads of {', '.join(sorted(buckets))}; see `dynafs uploads`", word="note")
    return {}


def print_fills(fills: list[BucketFill]) -> None:
    """Print a row for each bucket."""
    if not fills:
        err.say("there is no bucket that this key may read")
        return
    has_growth = any(one.growth_bytes is not None for one in fills)
    table = Table(box=None, pad_edge=False)
    for title in ("bucket", "size", "objects", "quota", "used", *(["growth"] if has_growth else [])):
        table.add_column(title, overflow="fold")
    for one in fills:
        used = "-" if one.quota.is_unlimited else "?" if one.quota_used is None else f"{one.quota_used:.0%}"
        held = _known(one.size_bytes, human_size), _known(one.files, "{:,}".format)
        table.add_row(one.bucket, *held, _limits(one.quota), used, *([_growth(one)] if has_growth else []))
    out.print(table)


def _known(number: int | None, in_words: Callable[[int], str]) -> str:
    return "?" if number is None else in_words(number)


def _limits(quota: Quota) -> str:
    size = [] if quota.size_bytes_max is None else [human_size(quota.size_bytes_max)]
    objects = [] if quota.files_max is None else [f"{quota.files_max:,} objects"]
    return ", ".join(size + objects) or "none"


def _growth(one: BucketFill) -> str:
    if one.growth_bytes is None:
        return "?"
    if not (one.growth_bytes or one.growth_files):
        return "-"
    objects = f"{one.growth_files:+,} {'object' if one.growth_files in (1, -1) else 'objects'}"
    return f"{'-' if one.growth_bytes < 0 else '+'}{human_size(abs(one.growth_bytes))}, {objects}"
