"""Requests about what lifecycle rules delete, and when."""

from dynafs.api.lifecycle import RulePreview, RuleProposal, RuleWait
from dynafs.client.requests.connection import Connection, encoded
from dynafs.client.requests.urls import quoted
from dynafs.core.files.lifecycle import Lifecycle


class LifecycleCalls(Connection):
    """Requests about lifecycle rules. Each raises the same errors as `request`.

    A rule that deletes more than before waits a day before it takes effect.
    """

    async def preview_lifecycle(self, bucket: str, change: RuleProposal) -> RulePreview:
        """Return what would be due after a change of rules or versioning. Changes nothing."""
        return await self.json("POST", _target(bucket, "preview"), RulePreview, data=encoded(change))

    async def lifecycle_wait(self, bucket: str) -> RuleWait:
        """Return which rules of a bucket wait."""
        return await self.json("GET", _target(bucket, "wait"), RuleWait)

    async def start_lifecycle(self, bucket: str, rules: Lifecycle) -> RuleWait:
        """End the wait of the stored rules that delete no more than these; return what still waits."""
        return await self.json("POST", _target(bucket, "start"), RuleWait, data=encoded(rules))


def _target(bucket: str, name: str) -> str:
    return f"/v1/buckets/{quoted(bucket, 'bucket')}/lifecycle/{name}"
