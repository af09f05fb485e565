"""By default ACLs of files change nothing, but a bucket can refuse those that would make a file public on Amazon."""

from functools import partial

import pytest
from aiohttp import ClientSession, FormData

from tests.support.s3.servers import refusal

ALL_USERS = "http://acs.amazonaws.com/groups/global/AllUsers"
SIGNED_USERS = "http://acs.amazonaws.com/groups/global/AuthenticatedUsers"
FILE = {"Bucket": "own", "Key": "x"}


@pytest.fixture
async def blocked(own):
    """Return a client of a bucket with a file, which refuses public ACLs."""
    _, s3 = own
    await s3.put_object(**FILE, Body=b"text", ACL="public-read")
    await s3.put_public_access_block(Bucket="own", PublicAccessBlockConfiguration={"BlockPublicAcls": True})
    return s3


async def test_public_acls_are_refused_however_clients_write_them(blocked) -> None:
    owner = (await blocked.get_object_acl(**FILE))["Owner"]
    for group, is_public in ((ALL_USERS, True), (SIGNED_USERS, True), ("http://example.com/group", False)):
        grant = {"Grantee": {"Type": "Group", "URI": group}, "Permission": "READ"}
        for request in (
            partial(blocked.put_object, **FILE, Body=b"text", GrantRead=f'id="1", uri="{group}"'),
            partial(blocked.put_object_acl, **FILE, GrantFullControl=f'uri="{group}"'),
            partial(blocked.put_object_acl, **FILE, AccessControlPolicy={"Owner": owner, "Grants": [grant]}),
        ):
            if is_public:
                assert await refusal(request()) == ("AccessDenied", 403)
            else:
                await request()


async def test_forms_have_the_acls_of_other_writes(blocked) -> None:
    """FULL_CONTROL is a permission in grants, not a canned ACL."""
    for acl, status in (("public-read", 403), ("FULL_CONTROL", 400), ("private", 204)):
        form = await blocked.generate_presigned_post("own", "new", Fields={"acl": acl}, Conditions=[{"acl": acl}])
        data = FormData(default_to_multipart=True)
        for name, value in {**form["fields"], "file": "text"}.items():
            data.add_field(name, value)
        async with ClientSession() as session, session.post(form["url"], data=data) as response:
            assert response.status == status, await response.text()
