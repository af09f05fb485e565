"""What the lifecycle rules of a spec would delete."""

import asyncio
from contextlib import suppress

from msgspec import UNSET

from dynafs.api.lifecycle import RulePreview, RuleProposal
from dynafs.api.spec import BucketSpec, Spec, SpecOutcome
from dynafs.cli.rule_review import Review
from dynafs.client import DynafsClient
from dynafs.core.files.lifecycle import Lifecycle
from dynafs.core.files.versioning import VersioningMode

#: For all buckets together.
COUNT_S_MAX = 30.0


class SpecRules:
    """Reviews the buckets whose rules or versioning a spec changes, and with --now all to which it gives rules."""

    def __init__(self, review: Review, spec: Spec, planned: SpecOutcome, *, prune: bool) -> None:
        self._review = review
        self._prune = prune
        self._places = {one.at[1:3] for one in planned.changes if one.at[0] == "buckets"}
        self._buckets = {
            name: one
            for name, one in spec.buckets.items()
            if {(name, "lifecycle"), (name, "versioning")} & self._places or (review.now and one.lifecycle)
        }
        self._previews: dict[str, RulePreview | None] = {}

    def ask(self) -> None:
        """Say what is due, and let a person decide."""
        if existing := [name for name in self._buckets if (name,) not in self._places]:
            self._review.connection.talk(lambda client: self._count(client, existing))
            self._review.ask(self._previews.values(), [name for name in existing if name not in self._previews])

    async def _count(self, client: DynafsClient, names: list[str]) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(COUNT_S_MAX):
                for name in names:
                    self._previews[name] = await self._review.preview(client, name, self._change(self._buckets[name]))

    def _change(self, bucket: BucketSpec) -> RuleProposal:
        rules = () if self._prune and bucket.lifecycle is UNSET else bucket.lifecycle
        if bucket.versioning is VersioningMode.SUSPENDED:
            return RuleProposal("suspended", rules=rules)
        is_enabled = bucket.versioning is VersioningMode.ENABLED or bucket.object_lock
        return RuleProposal("enabled" if is_enabled else UNSET, rules=rules)

    async def finish(self, client: DynafsClient) -> None:
        """After the changes: start the spec's rules if that was asked for, and say what waits."""
        for name, one in self._buckets.items():
            # A new bucket has nothing that could be due.
            if self._review.now or (name,) not in self._places:
                await self._review.finish(client, name, Lifecycle(one.lifecycle or ()))
