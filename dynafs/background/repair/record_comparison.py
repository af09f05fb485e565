"""Compares single records with those of another node, by their digests."""

from collections.abc import Sequence

import msgspec

from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.wire.messages.trees import CompareRecords


async def differing_keys(cluster: Cluster, node: str, digests: Sequence[tuple[bytes, bytes]]) -> list[bytes]:
    """Return the keys for which a node has no durable record with the given digest. Raises DynafsError.

    digests: (key, digest) pairs.
    """
    answer = await cluster.call(node, CompareRecords(), msgspec.msgpack.encode(digests))
    return [digests[row][0] for row in answer.message.rows if 0 <= row < len(digests)]
