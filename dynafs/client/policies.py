"""Requests about policies, and about what a key may do."""

from collections.abc import Mapping, Sequence

from dynafs.api.headers import POLICY_RULES
from dynafs.api.policies import (
    AccessAnswer,
    AccessQuestion,
    PathAccess,
    PolicyDraft,
    PolicyProblem,
    PolicyProblems,
    PolicyText,
)
from dynafs.api.who import Accessors
from dynafs.client.keys import key_path
from dynafs.client.requests.connection import Connection, encoded
from dynafs.client.requests.urls import quoted

#: A policy as JSON text, or as the dictionary that it stands for.
PolicyDocument = str | Mapping[str, object]


class PolicyCalls(Connection):
    """Requests about policies and permissions. Each raises the same errors as `request`.

    If a policy is invalid, the error's evidence lists its `problems`.
    """

    async def bucket_policy(self, bucket: str) -> str:
        """Return a bucket's policy as it was stored, empty if there is none."""
        return (await self.json("GET", _of_bucket(bucket), PolicyText)).policy

    async def bucket_policy_rules(self, bucket: str) -> str:
        """Return by whose rules a bucket's policy is read: "amazon", "minio" or "both"."""
        async with self.request("GET", _of_bucket(bucket)) as response:
            return response.headers.get(POLICY_RULES, "amazon")

    async def set_bucket_policy(self, bucket: str, policy: PolicyDocument) -> None:
        """Replace a bucket's policy."""
        await self.json("PUT", _of_bucket(bucket), PolicyText, data=encoded(PolicyText(policy_text(policy))))

    async def remove_bucket_policy(self, bucket: str) -> None:
        """Remove a bucket's policy, if it has one."""
        async with self.request("DELETE", _of_bucket(bucket), statuses=(204,)):
            return

    async def key_policy(self, key_id: str) -> str:
        """Return a key's policy as it was stored, empty if there is none."""
        return (await self.json("GET", f"{key_path(key_id)}/policy", PolicyText)).policy

    async def set_key_policy(self, key_id: str, policy: PolicyDocument) -> None:
        """Replace a key's policy. Its grants stay."""
        await self.json("PUT", f"{key_path(key_id)}/policy", PolicyText, data=encoded(PolicyText(policy_text(policy))))

    async def remove_key_policy(self, key_id: str) -> None:
        """Remove a key's policy, if it has one. Its grants stay."""
        async with self.request("DELETE", f"{key_path(key_id)}/policy", statuses=(204,)):
            return

    async def validate_policy(self, policy: PolicyDocument, bucket: str = "") -> list[PolicyProblem]:
        """Return what is wrong with a policy, without storing it.

        bucket: the bucket that the policy is for, or empty for a key's policy.
        """
        draft = PolicyDraft(policy_text(policy), bucket)
        return (await self.json("POST", "/v1/policies/validate", PolicyProblems, data=encoded(draft))).problems

    async def check_key(
        self,
        key_id: str,
        action: str,
        bucket: str = "",
        path: str = "",
        *,
        context: Mapping[str, str | Sequence[str]] | None = None,
    ) -> AccessAnswer:
        """Return whether a key may do something, and why; see `AccessQuestion`."""
        values = {name: [given] if isinstance(given, str) else list(given) for name, given in (context or {}).items()}
        question = AccessQuestion(action, bucket, path, values)
        return await self.json("POST", f"{key_path(key_id)}/check", AccessAnswer, data=encoded(question))

    async def who(self, bucket: str, path: str = "") -> Accessors:
        """Return everyone who has access to a bucket, a folder or an object, and by what. Only operators may ask."""
        return await self.json("GET", f"/v1/buckets/{quoted(bucket, 'bucket')}/who", Accessors, query={"path": path})

    async def access_at(self, bucket: str, path: str = "") -> PathAccess:
        """Return what this client may do with a file or in a folder, and which folders of the bucket it may list."""
        return await self.json("GET", "/v1/session/access", PathAccess, query={"bucket": bucket, "path": path})


def _of_bucket(bucket: str) -> str:
    return f"/v1/buckets/{quoted(bucket, 'bucket')}/policy"


def policy_text(policy: PolicyDocument) -> str:
    """Return a policy as JSON text."""
    return policy if isinstance(policy, str) else encoded(dict(policy)).decode()
