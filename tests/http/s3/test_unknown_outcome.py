"""What a client makes of a conditional write that may have taken effect."""

import pytest
from obstore.exceptions import GenericError
from obstore.store import S3Store

from dynafs.cluster.coordinator.commit import Committer
from dynafs.errors import OutcomeUnknown
from tests.support.s3.servers import SECRET


async def test_an_unknown_outcome_is_not_reported_as_already_exists(own, monkeypatch):
    server, _ = own
    commit_if = Committer.commit_if

    async def hidden(*arguments, **options):
        """For real, this takes owners that fail between two rounds while other clients write."""
        await commit_if(*arguments, **options)
        raise OutcomeUnknown

    monkeypatch.setattr(Committer, "commit_if", hidden)
    store = S3Store(
        "own",
        endpoint=server.url,
        access_key_id="tester",
        secret_access_key=SECRET,
        region="eu-here-1",
        client_options={"allow_http": True},
        retry_config={"max_retries": 0},
    )
    with pytest.raises(GenericError, match="whether this one took effect"):
        await store.put_async("lock", b"mine", mode="create")
