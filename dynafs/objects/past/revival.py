"""Brings a deleted bucket back, empty. A restore then fills it from the trash.

Under its own name it also gets its own id again, and with that its trash. Under another name it is a new bucket, whose
record names the trash that it is restored from. Either takes one write, so a restore that is repeated finds it.

It gets the settings that restrict or describe it. Those that open it, delete objects or send events stay behind.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from dynafs.core.access import Right
from dynafs.core.access.policy.bucket_rules import MINIO_POLICY, POLICY, POLICY_RULES, policy_text, rules_of
from dynafs.core.access.policy.denies import denies_only
from dynafs.core.access.policy.reach import gains_by_name
from dynafs.core.files import Version, acls, cors, lifecycle, notifications, quota, tags, website
from dynafs.core.files.acl_controls import ACL, CLOSED_ACL, OWNERSHIP, SWITCHES
from dynafs.core.files.bucket_fields import (
    BUCKET_ID,
    CREATED,
    MAKER,
    MAKER_CREATED,
    MAY_DENY,
    RESTORED_FROM,
    bucket_id,
)
from dynafs.core.files.name import check_bucket, trash_bucket
from dynafs.core.files.versioning import VERSIONING, versioning_of
from dynafs.errors import BucketExists, BucketStateInvalid, NotFound
from dynafs.objects.catalog import blocked_encryption, keyring
from dynafs.objects.catalog.access_keys import AccessKeys
from dynafs.objects.catalog.buckets import Buckets
from dynafs.objects.catalog.effective_keys import EffectiveKeys
from dynafs.objects.catalog.links import Links
from dynafs.objects.catalog.public_access import PublicAccess
from dynafs.objects.past.deleted_buckets import DeletedBucket
from dynafs.objects.past.ledgers import Ledgers

#: The settings that return as they were. A setting that is not known here may open a bucket, so it does not.
_UNCHANGED = (
    *(keyring.SETTING, blocked_encryption.SETTING, SWITCHES, OWNERSHIP, POLICY_RULES, MAKER, MAKER_CREATED),
    *(quota.SETTING, quota.COUNTS_UPLOADS, cors.SETTING, tags.SETTING),
    *("encryption_notation", "location", "mfa-delete"),  # S3 only shows these
)
_LEFT_BEHIND = {
    lifecycle.SETTING: "lifecycle rules",
    notifications.SETTING: "notifications",
    website.SETTING: "website",
}
#: Of the keys that a refusal names.
NAMED_KEYS_MAX = 5


class Revival(NamedTuple):
    """Makes deleted buckets again. Only operators may have that done. Calls raise QuorumError."""

    buckets: Buckets
    ledgers: Ledgers
    public: PublicAccess
    keys: AccessKeys
    effective_keys: EffectiveKeys
    links: Links

    async def name_for(self, deleted: DeletedBucket, wanted: str | None) -> tuple[str, bool]:
        """Return the name under which a bucket comes back, and whether it is back there already.

        wanted: None for its own name, or for one that is derived from it if that is taken.
        Raises BucketExists, NameInvalid.
        """
        own = deleted.trash.bucket
        derived = f"{own[:47].rstrip('.-')}-restored-{deleted.shown_id[:6]}"
        found = {name: await self._record(name) for name in ([own, derived] if wanted is None else [wanted])}
        for name, record in found.items():
            if record is not None and _is_back(deleted, name, record):
                return name, True
        for name, record in found.items():
            if record is None:
                return name, False
        raise _taken(wanted or derived)

    async def check(self, deleted: DeletedBucket, name: str) -> None:
        """Raise BucketStateInvalid if the bucket would show anybody more under this name than it may."""
        own = deleted.trash.bucket
        if scopes := await self.public.grants(name):
            raise BucketStateInvalid(
                f"{own} must come back private, but everyone has permissions in {' and '.join(scopes)}; choose another "
                "name with --to, or take them with `dynafs key deny anonymous`"
            )
        gaining = []
        for stored in await self.keys.all() if name != own else ():
            known = await self.effective_keys.confirmed(stored.id)
            if known and not known.key.allows(Right.OPERATE) and gains_by_name(known.key, own, name):
                gaining.append(stored.id)
        if gaining:
            raise BucketStateInvalid(
                f"these keys may see more in a bucket named {name} than they did in {own}: "
                f"{', '.join(gaining[:NAMED_KEYS_MAX])}; choose another name with --to, or give them the same "
                "permissions and Denies in both"
            )
        policy = rules_of(name, _settings(deleted, name)).policy
        if policy is not None and not policy.is_readable:
            raise BucketStateInvalid(f"the Denies of {own} make no valid policy for {name}; choose a shorter name")

    async def make(self, deleted: DeletedBucket, name: str) -> None:
        """Create the bucket under a name that has passed `check`. Raises BucketExists if another has been quicker."""
        if await self._record(name) is None:
            await self.links.revoke_all(name)  # it gets its former id, under which they would work again
        with suppress(BucketExists):
            await self.buckets.make(name, deleted.policy, _settings(deleted, name))
        record = await self._record(name)
        if record is None or not _is_back(deleted, name, record):
            raise _taken(name)
        if (keep_s := (await self.ledgers.read(deleted.trash.name)).keep_s) is not None:
            await self.ledgers.change(trash_bucket(name, bucket_id(record)), lambda one: replace(one, keep_s=keep_s))

    async def _record(self, name: str) -> Version | None:
        with suppress(NotFound):
            return (await self.buckets.read(check_bucket(name))).version
        return None


def left_behind(deleted: DeletedBucket) -> list[str]:
    """Return the names of the settings that a bucket had, and does not get back. Public grants are not recorded."""
    settings = deleted.settings
    policy = deleted.trash.former_policy
    others = {
        "Allow statements": policy is not None and any(not one.is_deny for one in policy.statements),
        "public ACLs": acls.mode_of(settings) == "on" or settings.get(ACL, CLOSED_ACL) != CLOSED_ACL,
        "default retention": versioning_of(settings).default_retention is not None,
    }
    had = {words: name in settings for name, words in _LEFT_BEHIND.items()} | others
    return [words for words, is_set in had.items() if is_set]


def _taken(name: str) -> BucketExists:
    return BucketExists(f"another bucket is named {name}; choose a free name with --to", bucket=name)


def _is_back(deleted: DeletedBucket, name: str, record: Version) -> bool:
    return deleted.trash.name in (trash_bucket(name, bucket_id(record)), record.metadata.get(RESTORED_FROM))


def _settings(deleted: DeletedBucket, name: str) -> dict[str, str]:
    old = deleted.settings
    trash = deleted.trash
    settings = {setting: value for setting, value in old.items() if setting in _UNCHANGED}
    # A default retention would lock each restored copy anew, and in compliance mode nobody could undo that.
    settings[VERSIONING] = replace(versioning_of(old), default_retention=None, switch_id="").setting
    settings |= _access_settings(old, trash.bucket, name)
    settings = {setting: value for setting, value in settings.items() if value}
    if name != trash.bucket:
        return settings | {RESTORED_FROM: trash.name}
    return settings | {BUCKET_ID: trash.bucket_id, CREATED: str(trash.created_ms)}


def _access_settings(old: Mapping[str, str], bucket: str, name: str) -> dict[str, str]:
    settings = {}
    for setting in POLICY, MINIO_POLICY:
        if (text := policy_text(old, setting)) and (denies := denies_only(text, bucket, name)):
            settings[setting] = json.dumps(denies)
    if POLICY in settings:
        settings[MAY_DENY] = old.get(MAY_DENY, '"restored"')  # no node has cached a bucket that does not exist
    if acls.SETTING in old:
        settings[acls.SETTING] = acls.stored_mode("off" if acls.mode_of(old) == "off" else "private-only")
    if acls.was_opened_by_acl(old):
        settings[ACL] = CLOSED_ACL
    return settings
