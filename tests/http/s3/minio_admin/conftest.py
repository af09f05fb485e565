"""A node with the bucket `own`, and the user `alice`, who may read objects."""

import pytest

from tests.support.s3.minio_admin import ROOT, Admin
from tests.support.s3.servers import SECRET


@pytest.fixture
async def server(own):
    server, s3 = own
    await s3.put_object(Bucket="own", Key="k", Body=b"text")
    await server.cluster.nodes["n1"].services.access_keys.store(ROOT, SECRET)
    await Admin(server.url).user_add("alice", SECRET)
    await Admin(server.url).policy_set("readonly", user="alice")
    return server


@pytest.fixture
def root(server):
    return Admin(server.url)


@pytest.fixture
def alice(server):
    return Admin(server.url, "alice")


@pytest.fixture
def can(server):
    """Return a function that tells whether a key may read and write."""

    async def can(key_id, secret=SECRET):
        s3 = server.connect(key_id, secret)
        found = ""
        for letter, call in (("r", s3.head_object), ("w", s3.put_object)):
            try:
                await call(Bucket="own", Key="k")
                found += letter
            except s3.boto.exceptions.ClientError as error:
                if error.response["ResponseMetadata"]["HTTPStatusCode"] != 403:
                    raise
        return found

    return can
