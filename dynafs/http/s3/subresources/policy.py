"""Policies of buckets: only those that let everyone read or list, which most policies are for.

    {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
     "Resource": "arn:aws:s3:::photos/*"}]}

A policy is a way to write down a right of the anonymous key, see `catalog.public_access`. Its text is kept, because
clients compare it with their own.
"""

from collections.abc import Collection, Sequence
from typing import NoReturn

import msgspec
from aiohttp import web

from dynafs.access import BucketRight, Right
from dynafs.access.rights import given_by
from dynafs.config.user_files import without_bom
from dynafs.http.plain.ready import ReadyResponse
from dynafs.http.s3.call import S3Call, xml_response
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.subresources.public_access_block import POLICY, set_public_rights
from dynafs.services import Services

GET, LIST, LOCATION = "s3:GetObject", "s3:ListBucket", "s3:GetBucketLocation"
#: {right of everyone: (actions that a policy has to allow, further ones that it may allow)}
_ACTIONS: dict[BucketRight, tuple[frozenset[str], frozenset[str]]] = {
    "get": (frozenset({GET}), frozenset({LOCATION})),
    "list": (frozenset({LIST}), frozenset({LOCATION})),
    "read": (frozenset({GET, LIST}), frozenset({LOCATION})),
}
#: In policies that are the same for all buckets.
ANY_BUCKET = "arn:aws:s3:::*"
_STATEMENT_FIELDS = {"Sid", "Effect", "Principal", "Action", "Resource"}


class PolicyOperations:
    """Shows, replaces and removes the policies of buckets."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show(self, call: S3Call) -> web.StreamResponse:
        """Show the policy that was set, or one that says what everyone may do."""
        bucket, services = call.bucket, self._services
        stored = (await services.bucket_settings.read(bucket)).get(POLICY)
        text = "" if stored is None else msgspec.json.decode(stored, type=str)
        rights = await services.public_access.rights(bucket)
        if not rights:
            raise S3Error("NoSuchBucketPolicy", "The bucket policy does not exist")
        if not text or given_by((public_right(text.encode(), bucket),)) != rights:
            text = msgspec.json.encode(policy_for(rights, bucket)).decode()
        return ReadyResponse(200, {"Content-Type": "application/json"}, text.encode())

    async def show_status(self, call: S3Call) -> web.StreamResponse:
        """Show whether everyone has a right in a bucket."""
        await self._services.buckets.find(call.bucket)
        rights = await self._services.public_access.rights(call.bucket)
        return xml_response("PolicyStatus", {"IsPublic": bool(rights)})

    async def replace(self, call: S3Call) -> web.StreamResponse:
        """Let everyone read or list the files of a bucket."""
        await self._services.buckets.find(call.bucket)
        body = await call.body(self._services)[0].whole(self._services.seats)
        try:
            text = without_bom(body)
        except ValueError as error:
            raise S3Error("MalformedPolicy", f"the policy cannot be read: {error}") from None
        await set_public_rights(self._services, call, (public_right(text, call.bucket),), text.decode())
        return ReadyResponse(204, {})

    async def remove(self, call: S3Call) -> web.StreamResponse:
        """Make a bucket private."""
        await set_public_rights(self._services, call, ())
        return ReadyResponse(204, {})


def public_right(text: bytes, bucket: str) -> BucketRight:
    """Return the right that a policy gives to everyone. Raises S3Error for other policies."""
    try:
        policy = msgspec.json.decode(text)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        policy = None
    if not isinstance(policy, dict) or not policy.get("Statement"):
        raise S3Error("MalformedPolicy", "Policies must be valid JSON with a Statement")
    if not policy.keys() <= {"Version", "Id", "Statement"}:
        _refuse("fields besides Version, Id and Statement")
    allowed = set[str]()
    for statement in _listed(policy["Statement"]):
        allowed |= _allowed_by(statement, bucket)
    found = next((right for right, (needed, more) in _ACTIONS.items() if needed <= allowed <= needed | more), None)
    if found is None:
        _refuse(f"the actions {' and '.join(sorted(allowed))} without {GET} or {LIST}")
    return found


def _allowed_by(statement: object, bucket: str) -> set[str]:
    """Return the actions that a statement allows everyone in the whole bucket. Raises S3Error unless that is all that
    it says."""
    if not isinstance(statement, dict) or not statement.keys() <= _STATEMENT_FIELDS:
        _refuse(f"statements with other fields than {', '.join(sorted(_STATEMENT_FIELDS))}")
    if statement.get("Effect") != "Allow" or statement.get("Principal") not in ("*", {"AWS": "*"}, {"AWS": ["*"]}):
        _refuse("statements that do not allow something to everyone")
    arn = f"arn:aws:s3:::{bucket}"
    actions, resources = _listed(statement.get("Action")), _listed(statement.get("Resource"))
    resources = [str(one).replace(ANY_BUCKET, arn) for one in resources]
    if not set(resources) <= {arn, f"{arn}/*"}:
        _refuse(f"resources besides {arn} and {arn}/*")
    for action in actions:
        if action not in (GET, LIST, LOCATION):
            _refuse(f"actions such as {str(action)[:100]}")
        if (f"{arn}/*" if action == GET else arn) not in resources:
            raise S3Error("MalformedPolicy", f"Action does not apply to any resource(s) in statement: {action}")
    return set(map(str, actions))


def _listed(value: object) -> Sequence[object]:
    return value if isinstance(value, list) else [value]


def _refuse(what: str) -> NoReturn:
    raise S3Error(
        "NotImplemented",
        f"{what} are not supported: a policy can let everyone read or list the files (s3:GetObject, "
        "s3:ListBucket, or both); for all else, grant rights to access keys: `dynafs key allow`",
    )


def policy_for(rights: Collection[Right], bucket: str) -> dict[str, object]:
    """Return the policy that says what everyone may do."""
    arn = f"arn:aws:s3:::{bucket}"
    named = {Right.GET: [GET], Right.WRITE: ["s3:PutObject", "s3:DeleteObject"]}
    found = [
        (f"{arn}/*", [action for right, actions in named.items() if right in rights for action in actions]),
        (arn, [LOCATION, LIST] if Right.LIST in rights else []),
    ]
    statements = [
        {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": actions, "Resource": [resource]}
        for resource, actions in found if actions
    ]  # fmt: skip
    return {"Version": "2012-10-17", "Statement": statements}
