"""A put refuses the policies that the real MinIO was seen to refuse, and stored ones are still read."""

import json

import pytest

from dynafs.core.access.minio.policy_checks import VERSION, check_user_policy
from dynafs.core.access.minio.user_policies import parse_user_policy
from dynafs.errors import PolicyInvalid

pytestmark = pytest.mark.everyday
FILES = "arn:aws:s3:::b/*"


def document(version=VERSION, **fields):
    return json.dumps({"Version": version, "Statement": [{"Effect": "Allow", **fields}]}).encode()


@pytest.mark.parametrize("text", [
    document("", Action="s3:GetObject", Resource=FILES),
    document("2008-10-17", Action="s3:GetObject", Resource=FILES),
    document(Action=["s3:GetObject", "s3:Nothing"], Resource=FILES),
    document(Action="s3:getobject", Resource=FILES),
    document(Action="s3:GetObjectAcl", Resource=FILES),
    document(Action=["s3:GetObject", "admin:*"], Resource=FILES),
    document(Action=["kms:*", "admin:*"]),
    document(Action="admin:Create*"),
    document(Action="s3:ListAllMyBuckets"),
    document(Action="s3:GetObject", Resource="b/*"),
    document(Action="s3:GetObject", Resource=FILES, NotResource=FILES),
    json.dumps({"Version": VERSION, "Statement": []}).encode(),
])  # fmt: skip
def test_refused_only_at_a_put(text):
    with pytest.raises(PolicyInvalid):
        check_user_policy(text, is_named=True)
    parse_user_policy(text)


@pytest.mark.parametrize(("fields", "is_narrower"), [
    ({"Action": "s3:Get*", "Resource": FILES}, False),
    ({"Action": "s3:*", "NotResource": "arn:aws:s3:::b"}, False),
    ({"Action": "admin:*"}, False),
    ({"Action": "admin:ServerInfo"}, True),
    ({"Action": "s3:ForceDeleteBucket", "Resource": FILES}, True),
    ({"Action": "s3:GetObject", "Resource": FILES, "Condition": {"StringEquals": {"ldap:user": "a"}}}, True),
])  # fmt: skip
def test_accepted_with_a_note_if_narrower(fields, is_narrower):
    text, notes = check_user_policy(document(**fields), is_named=True)
    assert (text.encode(), bool(notes)) == (document(**fields), is_narrower)


def test_only_a_blank_policy_lifts_the_limit_of_a_service_account():
    nothing = json.dumps({"Version": VERSION, "Statement": []})
    assert check_user_policy(b"{}", is_named=False)[0] == ""
    assert check_user_policy(nothing.encode(), is_named=False)[0] == nothing
