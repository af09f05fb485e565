"""Shows, previews and ends the waiting period of lifecycle rules.

A rule that deletes more than before takes effect only after a *wait*, so that a mistake can be undone. For that, rules
are split into *clauses*, each stored with the date on which it was set (`files.dated_rules`). This module serves the
requests of users about those waits; `bucket_pass` enforces them.

A clause waits if it is new, newly enabled, or stored again after it was removed or disabled. So does one with fewer
days or kept versions, an earlier date, a date for days or the reverse, or a wider or different filter. Suspending
versioning under a rule that expires objects waits, since expiry becomes final. The same rule again, another id, more
days or a narrower filter start no wait, and a running one goes on. Going back to the replaced rule during the wait
starts none either. `x-amz-expiration` ignores the wait.
"""

import asyncio
import math
from collections.abc import AsyncIterator

from msgspec import UNSET

from dynafs.api.lifecycle import DueCount, RulePreview, RuleProposal, RuleWait, WaitingChange
from dynafs.background.expiry.bucket_pass import PassServices
from dynafs.background.expiry.due_count import DueCounter, due_in_words
from dynafs.background.expiry.rule_changes import RuleChanges
from dynafs.cluster.jobs.job import Job
from dynafs.cluster.membership.peer_clocks import PeerClocks
from dynafs.core.files import Version
from dynafs.core.files.dated_rules import SETTING, DatedRules, Lasts
from dynafs.core.files.keep_rule import with_keep_days
from dynafs.core.files.lifecycle import Lifecycle
from dynafs.core.files.rule_clauses import deletes
from dynafs.core.files.versioning import versioning_of
from dynafs.errors import DynafsError
from dynafs.errors.counts import counted
from dynafs.objects.catalog.listing import ListingReader

PAGE_BUCKETS = 256
#: Time in which the status looks for waits.
STATUS_WAIT_S = 2.0
#: Buckets that get a line each in the status.
LINES_MAX = 10


class RuleWaits:
    """Shows, previews and ends the waits of rules."""

    def __init__(
        self, services: PassServices, lister: ListingReader, clocks: PeerClocks, changes: RuleChanges, job: Job
    ) -> None:
        self._services = services
        self._lister = lister
        self._clocks = clocks
        self._changes = changes
        self._job = job
        self._settings = services.settings
        self._dates = services.settings.rule_dates

    async def ruled_buckets(self) -> AsyncIterator[list[tuple[str, Version]]]:
        """Yield the buckets that have rules or their dates, with their records, in pages. Raises ReadQuorumLost."""
        after: bytes | None = b""
        while after is not None:
            # The records of buckets are the files of the bucket with the empty name.
            page = await self._lister.page("", "", "", after, PAGE_BUCKETS, self._services.policy)
            yield [
                (name, record)
                for name, record in page.files
                if SETTING in record.metadata or Lifecycle.of(record.metadata).rules
            ]
            after = page.after

    async def show(self, bucket: str) -> RuleWait:
        """Return what waits in a bucket. Raises NotFound, ReadQuorumLost."""
        return self._described(await self._settings.dated_rules(bucket), await self._clocks.steady_ms())

    def _described(self, dated: DatedRules, now_ms: int) -> RuleWait:
        """Return the API's description of the clauses that still wait at a time."""
        is_still_waiting = self._dates.lasts_at(now_ms)
        waiting = dated.waiting(is_still_waiting)
        everything = _change(dated, is_still_waiting)
        latest_ms = max((dated_clause.since_ms for dated_clause in waiting), default=None)
        return RuleWait(
            rule_ids=everything.rule_ids,
            until_unix_ms=None if latest_ms is None else self._dates.end_ms(latest_ms),
            earlier=everything.earlier,
            is_for_suspension=everything.is_for_suspension,
            is_paused=self._job.status.is_paused,
            older_nodes=[],
            latest=None if latest_ms is None else _change(dated, lambda since_ms: since_ms == latest_ms),
        )

    async def preview(self, bucket: str, change: RuleProposal, *, may_list: bool = True) -> RulePreview:
        """Return what a change would do. Raises NotFound, ReadQuorumLost, and what `Lifecycle.check_for` raises.

        may_list: whether the caller may list the bucket. If not, nothing is counted.
        """
        settings = await self._settings.read(bucket)
        before = await self._settings.dated_rules(bucket)
        rules = Lifecycle.of(settings) if change.rules is UNSET else Lifecycle(change.rules)
        if change.keep_days is not UNSET:
            rules = with_keep_days(rules, change.keep_days)
        rules.check_for(await self._services.buckets.find(bucket))
        keeps_versions = versioning_of(settings).is_enabled if change.status is UNSET else change.status == "enabled"
        # These are the proposed rules, with the dates that they would get if they were stored now.
        after = await self._dates.followed(before, DatedRules.undated(rules, keeps_versions=keeps_versions))
        now_ms = await self._clocks.steady_ms()
        wait = self._described(after, now_ms)
        if not (change.always_counts or self._needs_count(before, after, now_ms)):
            return RulePreview(bucket, rules, wait, None, "")
        counter = DueCounter(self._services, self._lister, bucket, rules, now_ms)
        due = await counter.count() if may_list else DueCount(is_complete=False)
        summary = due_in_words(bucket, due, keeps_versions=keeps_versions)
        return RulePreview(bucket, rules, wait, due, summary)

    def _needs_count(self, before: DatedRules, after: DatedRules, now_ms: int) -> bool:
        """Return whether a change has a deleting clause that waits, or that no earlier clause includes.

        One that waits is counted even if it narrows another, since that one may have been a mistake too.
        """
        is_still_waiting = self._dates.lasts_at(now_ms)
        for new in after.current:
            if not deletes(new.clause) or new in before.current:
                continue
            if new.waits(is_still_waiting) or not any(old.includes(new) for old in before.current):
                return True
        return False

    async def end(self, bucket: str, rules: Lifecycle) -> None:
        """End the wait of the clauses that these rules include, and have all nodes apply them.

        What another client has stored meanwhile keeps waiting. Raises what `BucketSettings.update` raises.
        """
        # Only clauses with stored dates can be confirmed.
        await self.store_dates(bucket)
        await self._settings.update(
            bucket, lambda settings: {SETTING: DatedRules.of(settings).confirming(rules).stored}
        )
        await self._changes.announce_now(bucket)

    async def store_dates(self, bucket: str) -> None:
        """Add the missing dates to rules that were stored without them.

        Any update of the settings does that, even an empty one. Raises what `BucketSettings.update` raises.
        """
        await self._settings.update(bucket, lambda _: {})

    async def begin_again(self) -> None:
        """Let all rules wait as if they had just been set. Raises what `BucketSettings.update` raises."""
        async for page in self.ruled_buckets():
            for bucket, _ in page:
                await self._settings.update(bucket, lambda _: {SETTING: ""})

    async def end_all(self, age_ms: float) -> None:
        """End the waits that are at least this old. Raises ReadQuorumLost."""
        now_ms = await self._clocks.steady_ms()
        async for page in self.ruled_buckets():
            for bucket, record in page:
                waiting = self._dates.of(record).waiting(self._dates.lasts_at(now_ms))
                clauses = tuple(dated.clause for dated in waiting if max(now_ms - dated.since_ms, 0) >= age_ms)
                if not clauses:
                    continue
                try:
                    await self.end(bucket, Lifecycle(clauses))
                except DynafsError as error:
                    self._job.note(error)

    async def in_words(self) -> list[str]:
        """Return the lines about waiting rules for `dynafs status`, the latest change first."""
        waits: dict[str, RuleWait] = {}
        closing_lines = []
        now_ms = 0
        try:
            async with asyncio.timeout(STATUS_WAIT_S):
                now_ms = await self._clocks.steady_ms()
                async for page in self.ruled_buckets():
                    for bucket, record in page:
                        wait = self._described(self._dates.of(record), now_ms)
                        if wait.rule_ids:
                            waits[bucket] = wait
        except TimeoutError, DynafsError:
            closing_lines.append("not all buckets could be read; `dynafs lifecycle BUCKET` shows whether a rule waits")
        names = sorted(waits, key=lambda name: -(waits[name].until_unix_ms or 0))
        if names[LINES_MAX:]:
            closing_lines.append(f"rules also wait in {', '.join(sorted(names[LINES_MAX:]))}")
        return [*(_line(name, waits[name], now_ms) for name in names[:LINES_MAX]), *closing_lines]


def _change(dated: DatedRules, lasts: Lasts) -> WaitingChange:
    """Describe the clauses whose dates a function selects, and how to undo them."""
    rule_ids = list(dict.fromkeys(dated_clause.clause.id for dated_clause in dated.waiting(lasts)))
    return WaitingChange(rule_ids, dated.without_waits(lasts), dated.waits_for_suspension(lasts))


def _line(bucket: str, wait: RuleWait, now_ms: int) -> str:
    """Return the status line for one bucket."""
    # Without the ids of the rules: clients choose those, and could pass them off as advice.
    minutes = math.ceil(((wait.until_unix_ms or now_ms) - now_ms) / 60_000)
    left = counted(minutes, "minute") if minutes < 120 else counted(round(minutes / 60), "hour")
    cancel = f"versioning {bucket} on" if wait.is_for_suspension else f"lifecycle {bucket} --cancel"
    return (
        f"in bucket {bucket}, {counted(len(wait.rule_ids), 'lifecycle rule')} will delete more after a wait of {left}; "
        f"count with `dynafs lifecycle {bucket} --dry-run`, cancel with `dynafs {cancel}`"
    )
