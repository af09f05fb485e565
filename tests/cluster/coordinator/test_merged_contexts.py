"""The context that a write must exceed covers every owner that was read, whichever replies last."""

import pytest

from dynafs.core.causality import Stamp
from dynafs.core.files import Record, Version, VersionKind
from dynafs.core.quorum import QuorumPolicy
from dynafs.core.wire.records import encode_record
from tests.support.versioned_world import name_of, run_with_bucket

pytestmark = pytest.mark.everyday

KEY = name_of("file").key


@pytest.mark.parametrize("is_available", [False, True])
def test_any_two_owners_give_the_whole_context_when_each_has_missed_another_write(is_available):
    async def check(bucket):
        nodes = bucket.world.nodes
        whole = {f"missed-by-{name}": 2 for name in nodes}
        for name, node in nodes.items():
            record = Record.of(whole | {f"missed-by-{name}": 1}, [Version(Stamp(3, "last"), VersionKind.TOMBSTONE)])
            await node.store.put_record(KEY, encode_record(record))
        policy = QuorumPolicy(3, 2, 2, is_available)
        for node in nodes.values():
            services = node.services
            assert await services.records.read_context(KEY, policy, services.clock.wall_ms()) == whole | {"last": 3}

    run_with_bucket(check)
