"""Every route of both APIs is classified here, and a Deny of its permission refuses it. So does a session
policy that denies the permission, or only leaves it out.

The tables are written by hand, so that a new route fails a test until someone has decided what policies mean for it.
"""

import json
import re
from string import Template

import pytest
import pytest_asyncio
from aiohttp import ClientSession, FormData

from dynafs.http.native.route_table import ROUTES
from dynafs.http.s3.router import OPERATIONS
from tests.support.contract.deployment import deploy
from tests.support.contract.policies import document, on_path, statement
from tests.support.contract.sessions import Temporary, issued
from tests.support.contract.write_requests import native
from tests.support.history import moment
from tools.bench.s3_requests import Signer

pytestmark = pytest.mark.asyncio(loop_scope="module")

EVERYTHING = {"Effect": "Allow", "Action": "*", "Resource": "*"}
NAMED = {"bucket": "$bucket", "path": "dir/file"}
COPY = {"from_bucket": "$bucket", "from_path": "dir/file", "to_bucket": "$bucket", "to_path": "copy"}
NULL_VERSION = {"path": "dir/file", "version_id": "null"}
RESTORE = {"at": "$then", "path": "dir"}
READS = [("GetObject", ""), ("GetObjectVersion", "version_id=$version"), ("GetObjectVersion", "at=$then")]
#: {route: [(permission, query or JSON body)]}
NATIVE = {
    "GET /v1/files/{bucket}/{path}": READS,
    "HEAD /v1/files/{bucket}/{path}": READS,
    "GET /v1/metadata/{bucket}/{path}": READS,
    "GET /v1/explain/{bucket}/{path}": READS[:2],
    "GET /v1/chunks/{id}": READS[:1],
    "HEAD /v1/chunks/{id}": [("GetObjectVersion", "")],
    "GET /v1/archives/{bucket}": [
        ("GetObject", "prefix=dir/"), ("GetObjectVersion", "prefix=dir/&at=$then"), ("ListBucket", "prefix=dir/"),
        ("ListBucketVersions", "prefix=dir/&at=$then"),
    ],
    "GET /v1/files/{bucket}": [("ListBucket", "prefix=dir/"), ("ListBucketVersions", "prefix=dir/&at=$then")],
    "POST /v1/find/{bucket}": [
        ("ListBucket", {"prefix": "dir/"}), ("ListBucketVersions", {"prefix": "dir/", "deleted": True}),
    ],
    "GET /v1/versions/{bucket}": [("ListBucketVersions", "prefix=dir/")],
    "GET /v1/versions/{bucket}/{path}": [("ListBucketVersions", "")],
    "POST /v1/restores/{bucket}": [(one, RESTORE) for one in ("ListBucketVersions", "GetObjectVersion", "PutObject")],
    "PUT /v1/files/{bucket}/{path}": [("PutObject", "")],
    "POST /v1/files/{bucket}": [("PutObject", "")],
    "POST /v1/files/{bucket}/{path}": [("PutObject", "")],
    "DELETE /v1/files/{bucket}/{path}": [
        ("DeleteObject", ""), ("DeleteObjectVersion", "version_id=null"),
        ("BypassGovernanceRetention", "version_id=null&bypass_governance=true"),
    ],
    "POST /v1/deletes/{bucket}": [
        ("DeleteObject", {"files": [{"path": "dir/file"}]}),
        ("DeleteObjectVersion", {"files": [NULL_VERSION]}),
        ("BypassGovernanceRetention", {"files": [{**NULL_VERSION, "bypass_governance": True}]}),
    ],
    "POST /v1/copies": [
        ("GetObject", COPY), ("GetObjectVersion", {**COPY, "from_version_id": "$version"}),
        ("PutObject", {**COPY, "to_path": "dir/file"}), ("DeleteObject", {**COPY, "is_move": True}),
    ],
    "POST /v1/uploads": [("PutObject", NAMED)],
    "GET /v1/uploads/{upload}": [("ListMultipartUploadParts", "")],
    "DELETE /v1/uploads/{upload}": [("AbortMultipartUpload", "")],
    "PUT /v1/uploads/{upload}/parts/{number}": [("PutObject", "")],
    "POST /v1/uploads/{upload}/complete": [("PutObject", "")],
    "POST /v1/signed-urls": [("GetObject", {**NAMED, "lasts_s": 9})],
    "POST /v1/links": [("ListBucket", {"bucket": "$bucket", "folder": "dir/"})],
    "PUT /v1/retention/{bucket}/{path}": [("PutObjectRetention", {"retention": None})],
    "PUT /v1/legal-holds/{bucket}/{path}": [("PutObjectLegalHold", {"legal_hold": False})],
    "GET /v1/tags/{bucket}/{path}": [("GetObjectTagging", ""), ("GetObjectVersionTagging", "version_id=$version")],
    "GET /v1/acls/{bucket}/{path}": [("GetObjectAcl", ""), ("GetObjectVersionAcl", "version_id=$version")],
    "PUT /v1/acls/{bucket}/{path}": [("PutObjectAcl", {"acl": "private"})],
    "PUT /v1/tags/{bucket}/{path}": [("PutObjectTagging", {"tags": {}})],
    "DELETE /v1/tags/{bucket}/{path}": [
        ("DeleteObjectTagging", ""), ("DeleteObjectVersionTagging", "version_id=$version"),
    ],
}  # fmt: skip
#: {route: permission on the whole bucket}
NATIVE_BUCKETS = {
    "GET /v1/files": "ListAllMyBuckets",
    "GET /v1/buckets": "ListAllMyBuckets",
    "POST /v1/find": "ListAllMyBuckets",
    "GET /v1/events": "ListBucket",
    "GET /v1/watch/{bucket}": "ListenBucketNotification",
    "GET /v1/buckets/{bucket}/notifications": "GetBucketNotification",
    "PUT /v1/buckets/{bucket}/notifications": "PutBucketNotification",
    "GET /v1/buckets/{bucket}": "ListBucket",
    "PUT /v1/buckets/{bucket}": "CreateBucket",
    "DELETE /v1/buckets/{bucket}": "DeleteBucket",
    "GET /v1/buckets/{bucket}/lifecycle": "GetLifecycleConfiguration",
    "PUT /v1/buckets/{bucket}/lifecycle": "PutLifecycleConfiguration",
    "GET /v1/buckets/{bucket}/lifecycle/wait": "GetLifecycleConfiguration",
    "POST /v1/buckets/{bucket}/lifecycle/preview": "PutLifecycleConfiguration",
    "POST /v1/buckets/{bucket}/lifecycle/start": "PutLifecycleConfiguration",
    "GET /v1/trash": "ListAllMyBuckets",
    "GET /v1/buckets/{bucket}/trash": "PutBucketPolicy",
    "PUT /v1/buckets/{bucket}/trash": "PutBucketPolicy",
    "GET /v1/buckets/{bucket}/uploads": "ListBucketMultipartUploads",
    "GET /v1/buckets/{bucket}/cors": "GetBucketCORS",
    "PUT /v1/buckets/{bucket}/cors": "PutBucketCORS",
    "GET /v1/buckets/{bucket}/website": "GetBucketWebsite",
    "PUT /v1/buckets/{bucket}/website": "PutBucketWebsite",
    "DELETE /v1/buckets/{bucket}/website": "DeleteBucketWebsite",
    "GET /v1/buckets/{bucket}/encryption": "GetEncryptionConfiguration",
    "PUT /v1/buckets/{bucket}/encryption": "PutEncryptionConfiguration",
    "GET /v1/buckets/{bucket}/file-acls": "GetBucketAcl",
    "PUT /v1/buckets/{bucket}/file-acls": "PutBucketAcl",
    "GET /v1/buckets/{bucket}/tags": "GetBucketTagging",
    "PUT /v1/buckets/{bucket}/tags": "PutBucketTagging",
    "GET /v1/buckets/{bucket}/versioning": "GetBucketVersioning",
    "PUT /v1/buckets/{bucket}/versioning": "PutBucketVersioning",
    "PUT /v1/buckets/{bucket}/object-lock": "PutBucketObjectLockConfiguration",
    "GET /v1/buckets/{bucket}/policy": "GetBucketPolicy",
    "PUT /v1/buckets/{bucket}/policy": "PutBucketPolicy",
    "DELETE /v1/buckets/{bucket}/policy": "DeleteBucketPolicy",
    "GET /v1/buckets/{bucket}/public": "GetBucketPolicy",
    "POST /v1/buckets/{bucket}/public/close": "PutBucketPolicy",
}
#: They show no file: only the node, the caller's own rights, or the receipt of its own write.
WITHOUT_FILES = {
    "GET /v1/login", "POST /v1/login/{provider}", "POST /v1/login/{provider}/finish",
    "GET /healthz", "GET /readyz", "GET /openapi.json", "GET /v1/ring/owners", "GET /v1/session", "POST /v1/session",
    "DELETE /v1/session", "GET /v1/session/access", "POST /v1/policies/validate", "GET /v1/outcomes/{request_key}",
}  # fmt: skip
#: They show the caller's own links, and those of the buckets that it administers.
FOR_MAKERS = {"GET /v1/links", "DELETE /v1/links/{link}"}
#: They take a right in the cluster, which policies neither give nor take.
FOR_OPERATORS = {
    "GET /v1/nodes/{node}/census", "GET /v1/lost", "POST /v1/lost/accept",
    "GET /v1/providers", "DELETE /v1/providers/{provider}", "POST /v1/providers/{provider}/revoke", "GET /v1/status",
    "PUT /v1/buckets/{bucket}/quorum", "POST /v1/imports/compare/{bucket}/{path}",
    "PUT /v1/buckets/{bucket}/quota", "GET /v1/ring/locate/{bucket}/{path}", "GET /v1/ring", "GET /v1/ring/status",
    "GET /v1/ring/history", "GET /v1/ring/plan", "GET /v1/ring/transfers", "POST /v1/ring/stage", "POST /v1/ring/clear",
    "POST /v1/ring/commit", "POST /v1/ring/cancel", "POST /v1/ring/expel", "POST /v1/ring/trust",
    "GET /v1/encryption", "PUT /v1/encryption", "POST /v1/encryption/rotate",
    "GET /v1/encryption/give-up", "POST /v1/encryption/give-up", "POST /v1/ring/choose",
    "GET /v1/space/reclaim", "POST /v1/space/reclaim", "GET /v1/config", "GET /v1/logs",
    "GET /v1/deleted-buckets",
    "GET /v1/space/orphans", "POST /v1/space/orphans/free", "POST /v1/buckets/{bucket}/trash/empty",
    "GET /v1/ring/healing", "PUT /v1/ring/healing", "POST /v1/ring/out", "POST /v1/cluster/confirm-date",
    "POST /v1/ring/recovery-plan", "POST /v1/ring/recover", "GET /metrics", "GET /v1/activity", "GET /v1/audit",
    "GET /v1/audit/search",
    "GET /v1/cluster", "POST /v1/nodes/{node}/drain", "POST /v1/nodes/{node}/resume", "POST /v1/nodes/{node}/restart",
    "GET /v1/nodes/{node}/restart-check", "POST /v1/ring/throttle", "GET /v1/jobs", "POST /v1/jobs/{name}/start",
    "POST /v1/jobs/{name}/pause", "POST /v1/jobs/{name}/resume", "POST /v1/jobs/{name}/limit",
    "POST /v1/jobs/census/start", "GET /v1/census", "GET /v1/hints", "GET /v1/space", "GET /v1/keys", "POST /v1/keys",
    "POST /v1/keys/{key}/reissue", "GET /v1/keys/{key}", "DELETE /v1/keys/{key}", "POST /v1/keys/{key}/allow",
    "POST /v1/keys/{key}/deny", "POST /v1/keys/{key}/expire", "GET /v1/keys/{key}/policy", "PUT /v1/keys/{key}/policy",
    "DELETE /v1/keys/{key}/policy", "POST /v1/keys/{key}/check", "POST /v1/join-tokens", "GET /v1/spec",
    "DELETE /v1/keys/{key}/sessions", "POST /v1/keys/{key}/secret", "GET /v1/trace",
    "POST /v1/spec/secrets", "POST /v1/spec", "GET /v1/public", "POST /v1/public/close",
    "GET /v1/buckets/{bucket}/who",
    "GET /v1/targets", "PUT /v1/targets/{target}", "DELETE /v1/targets/{target}", "POST /v1/targets/{target}/test",
    "POST /v1/machines/{machine}/drain", "POST /v1/machines/{machine}/resume", "POST /v1/machines/{machine}/restart",
    "GET /v1/machines/{machine}/restart-check",
    "POST /v1/keys/{key}/disable", "POST /v1/keys/{key}/enable", "POST /v1/keys/{key}/policies",
    "PUT /v1/keys/{key}/self-service", "DELETE /v1/keys/{key}/self-service", "GET /v1/groups", "GET /v1/groups/{group}",
    "PUT /v1/groups/{group}", "DELETE /v1/groups/{group}", "POST /v1/groups/{group}/disable",
    "POST /v1/groups/{group}/enable", "POST /v1/groups/{group}/members", "POST /v1/groups/{group}/policies",
    "GET /v1/named-policies", "GET /v1/named-policies/{policy}", "PUT /v1/named-policies/{policy}",
    "DELETE /v1/named-policies/{policy}",
}  # fmt: skip
#: They take `operate`, or self-service for the caller's own credentials.
FOR_SELF_SERVICE = {
    "GET /v1/accounts", "POST /v1/accounts", "GET /v1/accounts/{key}", "POST /v1/accounts/{key}",
    "POST /v1/accounts/{key}/secret", "DELETE /v1/accounts/{key}", "POST /v1/session/secret",
}  # fmt: skip

#: {permission: S3 operations}
S3 = {
    "GetObject": "GetObject HeadObject GetObjectAttributes",
    "PutObject": "PutObject CopyObject CreateMultipartUpload UploadPart UploadPartCopy CompleteMultipartUpload",
    "DeleteObject": "DeleteObject DeleteObjects",
    "ListMultipartUploadParts": "ListParts",
    "ListAllMyBuckets": "ListBuckets",
    "ListBucket": "ListObjects ListObjectsV2 HeadBucket",
    "ListBucketVersions": "ListObjectVersions",
    "ListBucketMultipartUploads": "ListMultipartUploads",
    "GetBucketObjectLockConfiguration": "GetObjectLockConfiguration",
    "PutBucketObjectLockConfiguration": "PutObjectLockConfiguration",
    "GetEncryptionConfiguration": "GetBucketEncryption",
    "PutEncryptionConfiguration": "PutBucketEncryption DeleteBucketEncryption",
    "GetLifecycleConfiguration": "GetBucketLifecycleConfiguration",
    "PutLifecycleConfiguration": "PutBucketLifecycleConfiguration DeleteBucketLifecycle",
    "PutBucketOwnershipControls": "PutBucketOwnershipControls DeleteBucketOwnershipControls",
    "GetBucketPublicAccessBlock": "GetPublicAccessBlock",
    "PutBucketPublicAccessBlock": "PutPublicAccessBlock DeletePublicAccessBlock",
    "GetBucketNotification": "GetBucketNotificationConfiguration",
    "PutBucketNotification": "PutBucketNotificationConfiguration DeleteBucketNotification",
    "ListenBucketNotification": "ListenBucketNotification",
    "GetBucketCORS": "GetBucketCors",
    "PutBucketCORS": "PutBucketCors DeleteBucketCors",
    "PutBucketTagging": "PutBucketTagging DeleteBucketTagging",
} | {name: name for name in (
    "CreateBucket", "DeleteBucket", "GetBucketLocation", "GetBucketVersioning", "PutBucketVersioning", "GetBucketAcl",
    "PutBucketAcl", "GetBucketPolicy", "PutBucketPolicy", "DeleteBucketPolicy", "GetBucketPolicyStatus",
    "GetBucketOwnershipControls", "GetBucketTagging", "GetObjectAcl", "PutObjectAcl", "GetObjectTagging",
    "PutObjectTagging", "DeleteObjectTagging", "GetObjectRetention", "PutObjectRetention", "GetObjectLegalHold",
    "PutObjectLegalHold", "AbortMultipartUpload", "GetBucketWebsite", "PutBucketWebsite", "DeleteBucketWebsite",
)}  # fmt: skip
#: With a version id, these become ...ObjectVersion...
WITH_VERSIONS = (
    "GetObject", "DeleteObject", "GetObjectAcl", "PutObjectAcl", "GetObjectTagging", "PutObjectTagging",
    "DeleteObjectTagging",
)  # fmt: skip


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def scene(tmp_path_factory):
    """Return a node, a key that is granted everything in buckets, and the values for the placeholders above."""
    async with deploy(tmp_path_factory.mktemp("denials"), 1) as deployment:
        bucket, client = await deployment.versioned_bucket(), deployment.admin.client
        await client.put(bucket, "dir/a", b"precedes the denied file")
        version = (await client.put(bucket, "dir/file", b"old")).version_id
        names = {"bucket": bucket, "version": version, "then": (await moment()).replace("+00:00", "Z")}
        yield deployment, await deployment.user({"*": ["admin"]}), names


async def check_deny(deployment, user, rule: dict, is_refused, *, is_for_operators: bool = False) -> None:
    """The request must pass without the statement, or its refusal would prove nothing."""
    await deployment.admin.client.set_key_policy(user.key_id, document(rule))
    key = Temporary(user.key_id, user.secret, "")
    was_refused = await is_refused(key)
    await deployment.admin.client.remove_key_policy(user.key_id)
    assert await is_refused(await issued(deployment, user, document(EVERYTHING, rule))), rule
    others = {"Effect": "Allow", "NotAction": rule["Action"], "Resource": "*"}
    # A list of buckets shows those that the caller may list, as for a key with a policy.
    if rule["Action"] != "s3:ListAllMyBuckets":
        assert await is_refused(await issued(deployment, user, document(others))), rule
    assert not await is_refused(await issued(deployment, user, None if is_for_operators else document(EVERYTHING))), (
        rule
    )
    assert (was_refused, await is_refused(key)) == (True, False), rule


async def test_every_route_is_classified() -> None:
    routes = {f"{route.method} {route.path}": route.action for route in ROUTES}
    assert sorted(routes) == sorted(
        [*NATIVE, *NATIVE_BUCKETS, *WITHOUT_FILES, *FOR_MAKERS, *FOR_OPERATORS, *FOR_SELF_SERVICE]
    )
    assert {routes[one].right for one in FOR_OPERATORS} <= {"inspect", "operate", "token"}
    assert sorted(one.name for one in OPERATIONS.values()) == sorted(" ".join(S3.values()).split())


@pytest.mark.parametrize(("route", "permission", "given"), [(one, *way) for one in NATIVE for way in NATIVE[one]])
async def test_native_file_routes(scene, route, permission, given) -> None:
    deployment, _, names = scene
    user, bucket = deployment.admin, names["bucket"]
    await user.client.put(bucket, "dir/file", b"new")
    upload = json.loads(await native(user.http.post("/v1/uploads", json={**NAMED, "bucket": bucket})))["id"]
    method, url = route.format(bucket=bucket, path="dir/file", upload=upload, number=1, id="0" * 64).split()
    given = json.loads(Template(json.dumps(given)).substitute(names))

    async def is_refused(caller) -> bool:
        options = {"params" if isinstance(given, str) else "json": given}
        if route.startswith("POST /v1/files"):
            options["data"] = FormData(quote_fields=False)
            options["data"].add_field("file", b"new", filename="dir/file")
        async with user.http.request(method, url, headers=caller.bearer, **options) as response:
            return response.status == 403 or b'"code":"forbidden"' in await response.read()

    path = "dir/*" if permission.startswith("ListBucket") else "dir/file*"
    await check_deny(
        deployment,
        user,
        on_path("Deny", f"s3:{permission}", bucket, path),
        is_refused,
        is_for_operators=url.startswith(("/v1/chunks", "/v1/explain")),
    )


@pytest.mark.parametrize("route", NATIVE_BUCKETS)
async def test_native_bucket_routes(scene, route) -> None:
    deployment, user, names = scene
    query = {"watch": "files", "bucket": names["bucket"]} if route.endswith("events") else {}

    async def is_refused(caller) -> bool:
        async with user.http.request(*route.format(**names).split(), params=query, headers=caller.bearer) as response:
            return response.status == 403

    await check_deny(deployment, user, statement("Deny", f"s3:{NATIVE_BUCKETS[route]}", "*"), is_refused)


@pytest.mark.parametrize("route", OPERATIONS, ids=[one.name for one in OPERATIONS.values()])
async def test_s3_operations(scene, route) -> None:
    (deployment, user, names), (method, kind, subresource) = scene, route
    [permission] = [f"s3:{one}" for one in S3 if OPERATIONS[route].name in S3[one].split()]
    resource = {"service": "", "bucket": names["bucket"], "object": f"{names['bucket']}/dir/file"}[kind]
    method, is_copy, _ = method.partition(" ")
    query = [subresource, f"x-amz-copy-source={names['bucket']}/dir/a" if is_copy else ""]

    async def is_refused(caller) -> bool:
        signer = Signer(caller.key_id, caller.secret, is_presigned=True, session_token=caller.session_token)
        url, _ = signer.sign(method, f"{deployment.s3_url}/{resource}?{'&'.join(query)}")
        async with ClientSession() as browser, browser.request(method, url) as response:
            return response.status == 403

    denied = resource if kind == "object" else "*"
    # Either permission admits a batch; test_authorization.py checks its entries.
    action = f"{permission}*" if subresource == "delete" else permission
    await check_deny(deployment, user, statement("Deny", action, denied), is_refused)
    if kind == "object" and permission.removeprefix("s3:") in WITH_VERSIONS:
        query.append("versionId=null")
        action = permission.replace("Object", "ObjectVersion")
        rule = statement("Deny", action, denied, StringEquals={"s3:VersionId": "null"})
        await check_deny(deployment, user, rule, is_refused)


async def test_a_session_policy_allows_no_route_for_operators(scene) -> None:
    deployment, _, _ = scene
    session = await issued(deployment, deployment.admin, document(EVERYTHING))
    for route in FOR_OPERATORS | FOR_SELF_SERVICE:
        method, url = re.sub(r"\{\w+\}", "some", route).split()
        body = {} if route in FOR_SELF_SERVICE and method == "POST" else None
        async with deployment.admin.http.request(method, url, headers=session.bearer, json=body) as response:
            assert response.status == 403, route
