"""The part of a roster that matters for one bucket."""

from dynafs.core.access.policy.statements import NO_ADMIN_RULES
from dynafs.core.access.records import AccessRecord, GroupRecord, PolicyRecord
from dynafs.core.access.teams.records import BUILT_IN
from dynafs.core.access.teams.roster import Roster


def without_unrelated(roster: Roster, bucket: str) -> Roster:
    """Return a roster without the named policies and groups that say nothing about a bucket, which are slow to join."""

    def is_related(record: AccessRecord) -> bool:
        if isinstance(record, GroupRecord):
            return record.is_disabled or any(map(is_related, roster.policies_of(record).values()))
        if not isinstance(record, PolicyRecord) or record.id in BUILT_IN or not (policy := record.parsed_policy):
            return True
        return policy.admin != NO_ADMIN_RULES or any(one.may_concern(bucket) for one in policy.statements)

    return Roster(filter(is_related, roster.records.values()))
