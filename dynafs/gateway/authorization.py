"""The one place that decides whether a request is allowed: it reads what `evaluate` needs, and no more."""

from collections.abc import Iterable
from contextlib import suppress

from dynafs.access import ANONYMOUS_ID, AccessKey, Action, Right
from dynafs.access.key import ROOT_KEY
from dynafs.access.policy import NO_CONTEXT, Decision, Policy, RequestContext
from dynafs.access.policy.bucket_rules import NO_RULES, BucketRules, rules_of
from dynafs.access.policy.evaluation import UNMATCHED, decided_by, evaluate, facts_of
from dynafs.access.policy.file_acls import SETTING_ACLS, depends_on_acl, on_private_file, on_public_file
from dynafs.access.policy.reach import denying_reads, is_listed, is_within_session, may_list_buckets, named_folders
from dynafs.access.policy.request import Request
from dynafs.access.rights import IN_BUCKETS
from dynafs.access.session import SessionKey, is_owner, limit_of
from dynafs.catalog.bucket_access import BucketAccess
from dynafs.catalog.buckets import MAKER
from dynafs.catalog.policies import BucketPolicies
from dynafs.errors import Forbidden, NotFound, ReadQuorumLost, RequestInvalid, Unauthorized, VersionIsMarker
from dynafs.files import FileName, Version
from dynafs.files.acls import PRIVATE, PUBLIC_READ, Acl, acl_of
from dynafs.files.history.ids import NULL_ID
from dynafs.files.tags import tags_of
from dynafs.gateway.files import FileGateway
from dynafs.ports import Clock
from dynafs.wire import features

__all__ = ["NO_KEY", "ROOT_KEY", "Authorizer"]

#: The key of a client without a credential while there is no anonymous key. It does not learn which buckets exist.
NO_KEY = AccessKey(id=ANONYMOUS_ID)
#: {action on a version: the same on the file itself}
_ON_FILE = {
    Action.GET_VERSION: Action.GET_FILE,
    Action.GET_VERSION_METADATA: Action.GET_FILE_METADATA,
    Action.DELETE_VERSION: Action.DELETE_FILE,
    Action.GET_VERSION_ACL: Action.GET_FILE_ACL,
    Action.PUT_VERSION_ACL: Action.PUT_FILE_ACL,
    Action.GET_VERSION_TAGS: Action.GET_FILE_TAGS,
    Action.PUT_VERSION_TAGS: Action.PUT_FILE_TAGS,
    Action.DELETE_VERSION_TAGS: Action.DELETE_FILE_TAGS,
}


class Authorizer:
    """Authorizes the requests of all APIs."""

    def __init__(self, access: BucketAccess, policies: BucketPolicies, files: FileGateway, clock: Clock) -> None:
        self._access = access
        self._policies = policies
        self._files = files
        self._clock = clock

    def is_granted(self, key: AccessKey, action: Action, bucket: str, path: str | None) -> bool:
        """Return whether the key's own grant allows an action on a file, and no policy can have a say. This is the
        common case, and needs no context and no further checks, except whether a session may learn that a file is
        missing. False leaves the answer to `decide`."""
        if key.policy or action.target != "file" or action.needs_key or self._policies.may_deny(bucket):
            return False
        if isinstance(key, SessionKey) and key.limit:
            is_read = action is Action.GET_FILE and path is not None
            if not (is_read and f"{bucket}/{path}".startswith(key.readable)):
                return False
        if key.id == ANONYMOUS_ID and self._policies.may_have_acls(bucket):
            return False
        return key is ROOT_KEY or key.granting(action.right, bucket, path) is not None

    async def authorize(
        self,
        key: AccessKey,
        action: Action,
        bucket: str = "",
        path: str | None = None,
        context: RequestContext = NO_CONTEXT,
        *,
        file: Version | None = None,
    ) -> None:
        """Raise Forbidden, or Unauthorized for a client without a credential, unless `decide` allows the request.

        Raises NotFound instead for a missing bucket, if the caller may create it or is a visitor of a cluster with
        public grants, who should see which links are broken.
        """
        if self.is_granted(key, action, bucket, path):
            return
        try:
            decision = await self.decide(key, action, bucket, path, context, file=file)
        except ReadQuorumLost:
            if key is not NO_KEY or self._policies.support.is_enabled(features.POLICIES):
                raise
            # A new node without its peers knows of nothing public, so it asks for a key.
            decision = UNMATCHED
        if decision.is_allowed:
            return
        right = action.right
        if decision is UNMATCHED and right in IN_BUCKETS:
            is_visitor = key is not NO_KEY and not action.needs_key and right is not Right.CREATE
            if is_visitor if key.is_anonymous else key.allows(Right.CREATE, bucket):
                await self._access.maker(bucket)
        rule = _rule_of(decision, action, bucket, path)
        if key.is_anonymous:
            raise Unauthorized(
                "a key is needed: send Authorization: Bearer ID.SECRET, or this node's http.token instead of "
                "ID.SECRET; `dynafs credentials --data DIR` shows both on the node's machine"
            ).by_rule(f"without a key, {rule}")
        # The statement's name is left out: the caller may have no right to read the policy.
        reason = "" if decision is UNMATCHED else f"{action.permission}: {decision._replace(sid='').reason}"
        raise Forbidden(right, bucket if right in IN_BUCKETS else "", reason).by_rule(rule)

    async def decide(
        self,
        key: AccessKey,
        action: Action,
        bucket: str = "",
        path: str | None = None,
        context: RequestContext = NO_CONTEXT,
        *,
        file: Version | None = None,
    ) -> Decision:
        """Return whether the key may take the action, and why. Raises ReadQuorumLost if that cannot be known.

        bucket: empty for the cluster. path: of the file, or the prefix of a listing. It is None for the bucket itself,
        and in an early check of a request whose names are not parsed yet; each of them is authorized again. file: the
        version whose tags and ACL count; without it, they are read if they matter.
        """
        request = Request(action, bucket, path, context, self._clock.wall_ms(), None if file is None else tags_of(file))
        if action.target == "cluster":
            decision = evaluate(key, request)
            if decision.is_allowed and action is Action.GET_CHUNK:
                return await self._denying_chunks(key, request) or decision
            return decision
        decision = await self._decide_in_bucket(key, request, file)
        if self._policies.may_have_acls(bucket) and depends_on_acl(action, decision):
            return await self._with_acl(key, request, file, decision)
        return decision

    async def _decide_in_bucket(self, key: AccessKey, request: Request, file: Version | None) -> Decision:
        action = request.action
        bucket = request.bucket
        path = request.path
        context = request.context
        # Each step reads more, so a grant does not depend on records that could only add to it.
        rules = (await self._policies.find(bucket)).rules if self._policies.may_deny(bucket) else NO_RULES
        if key.policy or rules.policy or isinstance(key, SessionKey):
            if action in _ON_FILE and await self._names_file_itself(request):
                on_file = await self.decide(key, _ON_FILE[action], bucket, path, context, file=file)
                if on_file.is_denied:
                    return on_file
            await self._read_tags(key, request, rules)
        decision = evaluate(key, request, rules)
        if decision.is_allowed or decision.is_denied or decision.source == "session":
            return decision
        everyone = None
        maker = ""
        if not key.is_anonymous:
            everyone = None if action.needs_key else await self._access.everyone()
            with suppress(NotFound):
                maker = await self._access.maker(bucket)
            if (decision := evaluate(key, request, rules, everyone, maker)).is_allowed:
                return decision
        rules, doubt = await self._policies.find(bucket)
        if doubt is not None:
            raise doubt.with_traceback(None)
        await self._read_tags(key, request, rules)
        return evaluate(key, request, rules, everyone, maker)

    async def _with_acl(self, key: AccessKey, request: Request, file: Version | None, decision: Decision) -> Decision:
        """Return a decision as the file's ACL leaves it."""
        rules, doubt = await self._policies.find(request.bucket)
        if not rules.follows_acls:
            return decision
        if request.action in SETTING_ACLS:
            acl: Acl = PRIVATE
        else:
            file = file or await self._named_file(request)
            acl = "" if file is None else acl_of(file)
        if not decision.is_allowed:
            return on_public_file(rules) if acl == PUBLIC_READ else decision
        if acl != PRIVATE:
            return decision
        await self._read_tags(key, request, rules)
        decision = on_private_file(key, request, rules, await self._access.maker(request.bucket))
        if doubt is not None and not decision.is_allowed:
            raise doubt.with_traceback(None)
        return decision

    async def _named_file(self, request: Request) -> Version | None:
        """Return the version that a request is for; None if there is none, or a later check will name it."""
        version_ids = request.context("s3:versionid")
        if request.path is not None and version_ids is not None:
            with suppress(NotFound, VersionIsMarker, RequestInvalid):
                return await self._files.newest(FileName.parse(request.bucket, request.path), *version_ids[:1])
        return None

    async def _names_file_itself(self, request: Request) -> bool:
        """Return whether a request is for the null version in a bucket that never had versions."""
        with suppress(NotFound):
            if NULL_ID in (request.context("s3:versionid") or ()):
                return not await self._access.is_versioned(request.bucket)
        return False

    async def _read_tags(self, key: AccessKey, request: Request, rules: BucketRules) -> None:
        """Add the file's tags to a request whose decision depends on them."""
        own = key.parsed_policy
        shared = rules.policy
        limit = limit_of(key)
        asks = (own and own.reads_file_tags) or (shared and shared.reads_file_tags) or (limit and limit.reads_file_tags)
        if not asks or request.tags is not None or request.path is None or request.action.target != "file":
            return
        version_ids = request.context("s3:versionid")
        facts = facts_of(key, request)
        if version_ids is not None and any(one.needs_tags(facts) for one in (own, shared, limit) if one):
            file = await self._named_file(request)
            request.tags = {} if file is None else tags_of(file)

    async def _denying_chunks(self, key: AccessKey, request: Request) -> Decision | None:
        """Return a Deny on reading any file, since a chunk does not tell which files it belongs to."""
        if not self._policies.support.may_be_enabled(features.POLICIES):
            return None
        own = key.parsed_policy
        async for bucket, version in self._files.all_buckets():
            for policy in (own, rules_of(bucket, version.metadata).policy):
                if policy and (found := denying_reads(key, bucket, policy, request.context, request.now_ms)):
                    return decided_by("key_policy" if policy is own else "bucket_policy", found)._replace(scope=bucket)
        return None

    async def policies(self, key: AccessKey, bucket: str) -> tuple[Policy, ...]:
        """Return the policies behind a decision that was just made in a bucket. Raises ReadQuorumLost."""
        is_guarded = self._policies.may_deny(bucket)
        rules = (await self._policies.find(bucket)).rules if is_guarded else self._policies.last_known(bucket)
        return tuple(
            filter(None, (key.parsed_policy, rules.policy, key.limit if isinstance(key, SessionKey) else None))
        )

    async def listed(
        self, key: AccessKey, rows: Iterable[tuple[str, Version]], context: RequestContext = NO_CONTEXT
    ) -> list[tuple[str, Version]]:
        """Return those rows of a listing of buckets that a key has made, or may list some of by itself."""
        now_ms = self._clock.wall_ms()
        return [
            (name, one)
            for name, one in rows
            if is_owner(key, name, one.metadata.get(MAKER, "")) or is_listed(key, name, one.metadata, context, now_ms)
            if is_within_session(key, name, context, now_ms)
        ]

    def check_bucket_list(self, key: AccessKey, listed: Iterable[str], context: RequestContext) -> None:
        """Raise Forbidden unless S3's ListBuckets may show a key the buckets that are `listed` for it."""
        if not may_list_buckets(key, listed, context, self._clock.wall_ms()):
            raise Forbidden(Right.LIST, "", "the key's policy does not allow s3:ListAllMyBuckets")

    async def folders(
        self, key: AccessKey, bucket: str, context: RequestContext = NO_CONTEXT, action: Action = Action.LIST_FILES
    ) -> list[str]:
        """Return the topmost prefixes in which a key may take an action; "" is the root. Raises ReadQuorumLost."""
        if (await self.decide(key, action, bucket, "", context)).is_allowed:
            return [""]
        candidates = {*key.folders_in(bucket), *(await self._access.everyone() or NO_KEY).folders_in(bucket)}
        for policy in await self.policies(key, bucket):
            candidates.update(named_folders(key, bucket, policy))
        found: list[str] = []
        for prefix in sorted(candidates):
            is_covered = prefix.startswith(tuple(found)) or f"{prefix}/" in candidates
            if not is_covered and (await self.decide(key, action, bucket, prefix, context)).is_allowed:
                found.append(prefix)
        return found


def _rule_of(refusal: Decision, action: Action, bucket: str, path: str | None) -> str:
    """Return why a request is refused, for administrators. A request may take several actions on several files."""
    reason = refusal.reason
    if refusal is UNMATCHED and action.right is Right.TOKEN:
        reason = "only http.token may do this"
    elif refusal is UNMATCHED and action.right is not Right.ANY:
        reason += f"; it needs the permission {action.right}"
    place = f"{bucket}/{path}" if path else bucket
    return f"{reason}: {action.permission}" + (place and f" on {place}")
