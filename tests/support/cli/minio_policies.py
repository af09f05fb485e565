"""MinIO policies, and the rights that an import makes of them."""

from dynafs.core.access import AccessKey
from dynafs.from_minio.users.archive import read_archive
from dynafs.from_minio.users.keys import KeyImport
from tests.support.cli.minio_exports import changed


def statement(effect, action="*", resource="*", condition=None):
    """A leading ! stands for NotAction or NotResource."""
    return {
        "Effect": effect,
        "NotAction" if "!" in action else "Action": f"s3:{action.lstrip('!')}",
        "NotResource" if "!" in resource else "Resource": f"arn:aws:s3:::{resource.lstrip('!')}",
        "Condition": condition,
    }


def imported(folder, parents, own=None):
    """Return a service account of the user `viewer`, and the notes on its rights."""
    policy = None if own is None else {"Version": "2012-10-17", "Statement": own}
    account = {"parent": "viewer", "secretKey": "12345678", "status": "on", "sessionPolicy": policy}
    path = changed(folder, policies={"readonly": {"Statement": parents}}, svcaccts={"job": account})
    found = KeyImport(read_archive(path), {})
    key = AccessKey(id="job", username=found.keys["job"].username).with_policy(found.keys["job"].policy)
    return key, {*found.notes.get("policy readonly", ()), *found.notes.get("key job", ())}


ALL = statement("Allow")
