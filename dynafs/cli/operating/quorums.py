"""`dynafs quorum`: show or change a bucket's R and W, and what they cost."""

from collections.abc import Iterator
from typing import Annotated

import typer

from dynafs.api.buckets import Bucket, QuorumTolerance
from dynafs.cli.connection import Connection, connected
from dynafs.cli.output import counted
from dynafs.cli.targets import bucket_argument
from dynafs.cli.terminal import out
from dynafs.core.files import BucketPolicy

ReadQuorum = Annotated[int | None, typer.Option("--r", metavar="COUNT", help="Replica nodes that a read asks.")]
WriteQuorum = Annotated[int | None, typer.Option("--w", metavar="COUNT", help="Replica nodes that confirm a write.")]


@connected
def quorum(
    connection: Connection,
    bucket: Annotated[str, bucket_argument("Name of the bucket.")],
    r: ReadQuorum = None,
    w: WriteQuorum = None,
) -> None:
    """Show a bucket's consistency, R and W, and how many failures it survives; or change R and W.

    No data moves. In a strongly consistent bucket, the new quorums must overlap with all that it has had.
    So after `--w 1`, its R can never be lowered.
    """
    if r is None and w is None:
        connection.report(lambda client: client.bucket(bucket), _print_quorums)
    else:
        connection.report(lambda client: client.set_quorum(bucket, r=r, w=w), _print_quorums)


def _print_quorums(found: Bucket) -> None:
    out.say(f"the bucket {found.bucket} has R = {found.policy.r} and W = {found.policy.w}")
    for line in consistency_lines(found):
        out.say(f"  {line}")


def consistency_lines(found: Bucket) -> Iterator[str]:
    """Yield what a bucket's consistency and quorums mean for its users."""
    policy = found.policy
    if policy.is_available:
        kept = "both are kept" if policy.keeps_both else "the later one wins"
        yield f"eventually consistent: a read may return an older version; of two concurrent writes, {kept}"
    else:
        yield "strongly consistent: a read returns the latest write"
    readers = found.tolerance.n - found.tolerance.reads if found.tolerance else policy.r
    yield f"a write is confirmed by {counted(policy.w, 'node')} and a read needs {readers}"
    if found.tolerance:
        yield from _failure_lines(policy, found.tolerance)


def _failure_lines(policy: BucketPolicy, tolerance: QuorumTolerance) -> Iterator[str]:
    replicas = counted(tolerance.n, "replica")
    yield f"failed nodes tolerated with {replicas}: {tolerance.reads} for reads, {tolerance.writes} for writes"
    if policy.is_available:
        yield "each node beyond the replicas can stand in for one more, except in listings"
    if tolerance.w_min == 1 and tolerance.n > 1:
        yield "what was written with W = 1 can be lost with a single node"
        if not policy.is_available:
            yield "while this bucket exists, no dead node is rebuilt automatically; its R can never be lowered"
