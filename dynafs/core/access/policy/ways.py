"""All ways in which a key reaches a bucket, a folder or a file.

Rule: each grant, ACL and Allow is tried alone, at the places that it names, with every value of the request unknown.
`evaluate` says whether a Deny or a limit then refuses the request. What may still refuse it makes the way partial or
conditional. So no way is missed, but one is also reported if only the wildcards of two statements exclude each other.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache
from typing import Literal, NamedTuple

from msgspec import Struct, structs

from dynafs.core.access import links
from dynafs.core.access.actions import Action
from dynafs.core.access.derived import limit_of
from dynafs.core.access.key import ANONYMOUS_ID, ROOT_KEY, AccessKey, covers
from dynafs.core.access.owned_buckets import Owner
from dynafs.core.access.policy.any_holder import CLAIMS, WEB_USER, for_any_holder, policy_for_any_holder
from dynafs.core.access.policy.bucket_rules import BucketRules
from dynafs.core.access.policy.condition_keys import CALLER_KEYS
from dynafs.core.access.policy.decision import LIMITS, Decision, Source
from dynafs.core.access.policy.evaluation import allowed_by_policies, decided_by, evaluate, facts_of
from dynafs.core.access.policy.file_acls import ON_VERSIONS, depends_on_acl
from dynafs.core.access.policy.patterns import rests_after, substituted
from dynafs.core.access.policy.request import ConditionFacts, Request
from dynafs.core.access.policy.statements import Policy, Statement
from dynafs.core.access.records import LinkRecord
from dynafs.core.access.rights import BucketRight, Right
from dynafs.core.access.session import is_owner

#: {action: its word for people}. Whoever may set the bucket's policy can allow themselves the others.
ACTIONS = {
    Action.GET_FILE: "read",
    Action.GET_VERSION: "read-old",
    Action.LIST_FILES: "list",
    Action.LIST_VERSIONS: "list",
    Action.PUT_FILE: "write",
    Action.DELETE_FILE: "delete",
    Action.DELETE_VERSION: "purge",
    Action.PUT_POLICY: "manage",
}
#: These can also open or delete all objects. They go without saying for whoever may set the policy.
_ON_RULES = (Action.PUT_BUCKET_ACL, Action.PUT_LIFECYCLE)
_ON_OBJECTS = [one for one in Action if one.target in ("file", "listing")]
_PREFIX = "s3:prefix"
_ON_CURRENT = (Action.GET_FILE, Action.PUT_FILE, Action.DELETE_FILE)
_PUBLIC_GRANT = Decision(is_allowed=True, source="acl")

WaySource = Literal[
    "grant", "owner", "key_policy", "named_policy", "bucket_policy", "bucket_acl", "object_acl", "operator", "token",
    "link",
]  # fmt: skip


class Way(Struct, frozen=True, omit_defaults=True):
    """One grant, statement or ACL by which someone has access.

    by: names it for people.
    actions: what it allows, such as s3:GetObject.
    place: what it reaches of the place in question: BUCKET/PREFIX, an object, or a pattern.
    is_partial: whether it may leave out some objects of the place in question.
    conditions: the condition keys on which it depends. `claims` stands for those of a role's user.
    exceptions: what may refuse some of it, for people.
    scope, rights: of a grant.
    policy, group: the named policy, and the group through which the key has it.
    """

    source: WaySource
    by: str
    actions: tuple[str, ...] = ()
    place: str = ""
    is_partial: bool = False
    conditions: tuple[str, ...] = ()
    exceptions: tuple[str, ...] = ()
    scope: str = ""
    rights: tuple[BucketRight, ...] = ()
    policy: str = ""
    group: str = ""


class FoundAcls(NamedTuple):
    """The ACLs of the current files at a place.

    public: the paths of all that are public-read, or None if there may be more than are worth naming.
    has_private: whether some may be private.
    """

    public: Sequence[str] | None = ()
    has_private: bool = False


class _Spot(NamedTuple):
    """Where a way is tried.

    pattern: if it reaches only some of the paths that begin with `path`.
    above: a shorter prefix, whose listing includes `path`.
    """

    path: str
    is_file: bool = False
    pattern: str = ""
    above: str | None = None


class _Door(NamedTuple):
    """Something that may allow a request.

    spots: where it does, unless it is a statement.
    alone: the bucket's rules without its other statements, if it is one of them.
    """

    way: Way
    actions: Sequence[Action]
    spots: Sequence[_Spot] = ()
    statement: Statement | None = None
    alone: BucketRules | None = None
    is_public: bool = False


class _Doubt(NamedTuple):
    """Why a request that may be allowed may also be refused."""

    is_partial: bool = False
    conditions: tuple[str, ...] = ()
    reason: str = ""


@dataclass(frozen=True)
class Place:
    """A bucket, a folder with its slash, or a file, with all that decides on requests there.

    everyone: the anonymous key, without grants unless it is in force.
    public_sources: for the scopes of its grants that stand for the bucket's ACL or policy.
    tags: those of the file.
    """

    bucket: str
    path: str
    now_ms: int
    rules: BucketRules
    owner: Owner
    everyone: AccessKey
    public_sources: Mapping[str, WaySource] = field(default_factory=dict)
    acls: FoundAcls = FoundAcls()  # noqa: RUF009
    tags: Mapping[str, str] | None = None

    def ways_of(self, key: AccessKey) -> list[Way]:
        """Return the ways of a key that is in force, except those that everyone has without a key."""
        if key.is_anonymous:
            return _merged(self._open_to_all)
        if key.is_role and self.rules.policy:
            rules = self.rules._replace(policy=policy_for_any_holder(self.rules.policy, key.id))
            found = replace(self, rules=rules)._tried(for_any_holder(key))  # noqa: SLF001
        else:
            found = self._tried(for_any_holder(key) if key.is_role else key)
        return _merged([one for one in found if not self._is_open_to_all(*one)] if self._open_to_all else found)

    def overlaps(self, link: LinkRecord) -> bool:
        """Return whether a link's folder has some of this place."""
        is_below = not self._whole.is_file and link.folder.startswith(self.path)
        return link.bucket == self.bucket and (is_below or self.path.startswith(link.folder))

    def ways_of_link(self, link: LinkRecord, maker: AccessKey) -> list[Way]:
        """Return the ways of a link that `overlaps` and is in force. They are its maker's, within its own terms."""
        inner = replace(self, path=max(self.path, link.folder, key=len))
        start = f"{self.bucket}/{inner.path}"
        whole = Way("link", f"a link from {link.maker}", place=start, is_partial=inner.path != self.path)
        found = []
        for way, action in inner._tried(maker):  # noqa: SLF001
            if action in links.ACTIONS[link.kind] and (way.source != "object_acl" or way.place.startswith(start)):
                marks = {name: getattr(way, name) for name in ("place", "conditions", "exceptions")}
                found.append((structs.replace(whole, is_partial=whole.is_partial or way.is_partial, **marks), action))
        return _merged([(way, action) for way, action in found if way == whole or (whole, action) not in found])

    @cached_property
    def _whole(self) -> _Spot:
        return _Spot(self.path, is_file=bool(self.path) and not self.path.endswith("/"))

    @cached_property
    def _ancestors(self) -> list[str]:
        ends = [0, *(at + 1 for at, character in enumerate(self.path) if character == "/")]
        return [self.path[:end] for end in ends[:-1]]

    @cached_property
    def _open_to_all(self) -> list[tuple[Way, Action]]:
        return self._tried(self.everyone)

    def _is_open_to_all(self, way: Way, action: Action) -> bool:
        return any(
            (one.by, one.place, its_action) == (way.by, way.place, action) and {*one.exceptions} <= {*way.exceptions}
            for one, its_action in self._open_to_all
        )

    def _tried(self, key: AccessKey) -> list[tuple[Way, Action]]:
        found: list[tuple[Way, Action]] = []
        limit = limit_of(key)
        denying = [one for one in (key.parsed_policy, self.rules.policy) if one and one.has_deny]
        for door in self._doors(key):
            # Where only the door decides, actions of one kind have the same ways.
            known: dict[object, list[Way]] = {}
            for action in door.actions:
                is_guarded = limit is not None or any(action in one.denies for one in denying)
                is_alike = not (is_guarded or door.alone or door.is_public)
                kind = (action.target, action in _ON_CURRENT) if is_alike else action
                if kind not in known:
                    known[kind] = self._ways(key, door, action, is_guarded=is_guarded)
                found += [(way, action) for way in known[kind]]
        return found

    def _ways(self, key: AccessKey, door: _Door, action: Action, *, is_guarded: bool) -> list[Way]:
        """is_guarded: whether a Deny or a limit is about the action."""
        ways = []
        reached: tuple[str, ...] = ()
        for spot in self._spots(key, door, action):
            if not spot.path.startswith(reached) and (
                way := self._through(key, door, action, spot, is_guarded=is_guarded)
            ):
                ways.append(way)
                reached += () if spot.is_file or spot.pattern else (spot.path,)
                if self.path in reached:
                    break
        return ways

    def _doors(self, key: AccessKey) -> Iterator[_Door]:
        whole = (self._whole,)
        if key is ROOT_KEY:
            yield _Door(Way("token", "the setting http.token"), [*ACTIONS], whole)
            return
        if key.allows(Right.OPERATE):
            yield _Door(Way("operator", "the permission operate"), [Action.PUT_POLICY], whole)
        if self.owner.is_key(key.id, key.id_created_ms) and is_owner(key, self.bucket, key.id):
            yield _Door(Way("owner", "owning the bucket"), [*ACTIONS], whole)
        elif key.is_role and self.owner.key_id.startswith(WEB_USER) and key.allows(Right.CREATE, self.bucket):
            yield _Door(Way("owner", f"{self.owner.key_id} owning the bucket", conditions=(CLAIMS,)), [*ACTIONS], whole)
        if not key.is_anonymous:
            yield from self._grant_doors(key)
        if policy := key.parsed_policy:
            yield from _policy_doors(policy, self.bucket)
        yield from self._shared_doors

    @cached_property
    def _shared_doors(self) -> list[_Door]:
        doors = [*self._grant_doors(self.everyone)]
        for one in self.rules.policy.statements if self.rules.policy else ():
            if not one.is_deny:
                alone = self.rules._replace(policy=Policy("", [one]))
                doors.append(_statement_door(one, alone))
        if self.rules.has_public_files:
            paths = self.acls.public
            spots = [_Spot(one, is_file=True) for one in paths or ()]
            some = [_Spot(self.path, pattern=f"{self.bucket}/{self.path}*")]
            doors.append(
                _Door(
                    Way("object_acl", "the object ACL public-read"), [Action.GET_FILE], some if paths is None else spots
                )
            )
        return doors

    def _grant_doors(self, key: AccessKey) -> Iterator[_Door]:
        is_public = key.is_anonymous
        for scope, rights in key.grants.items():
            if covers(scope, self.bucket, self.path):
                spot = self._whole
            elif not self._whole.is_file and scope.startswith(f"{self.bucket}/{self.path}"):
                spot = _Spot(scope.partition("/")[2])
            else:
                continue
            source = self.public_sources.get(scope, "grant") if is_public else "grant"
            by = {"bucket_acl": "the bucket's ACL", "bucket_policy": "the bucket's policy"}.get(source)
            way = Way(source, by or f"the {'public ' * is_public}grant on {scope}", scope=scope, rights=rights)
            actions = _granted_by(rights, is_public=is_public, is_folder="/" in scope)
            if is_public and self.rules.hides_old_versions:
                actions = [one for one in actions if one not in ON_VERSIONS]
            yield _Door(way, actions, [spot], is_public=is_public)

    def _spots(self, key: AccessKey, door: _Door, action: Action) -> Iterator[_Spot]:
        """Yield where a door may allow an action, wider places first."""
        whole = self._whole
        statement = door.statement
        if action.target == "listing":
            if not whole.is_file:
                yield (top := door.spots[0] if door.spots else whole)
                # A listing without a delimiter shows all names below its prefix, whatever a Deny says about theirs.
                scope = door.way.scope or self.bucket
                yield from (_Spot(self.path, above=one) for one in self._ancestors if covers(scope, self.bucket, one))
                yield from map(_Spot, self._prefixes(key, action, top.path))
        elif statement is None:
            yield from door.spots
        elif whole.is_file or action.target == "bucket" or statement.excludes_resources:
            yield whole
        else:
            start = f"{self.bucket}/{self.path}"
            patterns = statement.resources(facts_of(key, Request(action)).user).all
            for one in sorted(patterns, key=lambda one: one.head):
                is_wider = not one.head.startswith(start)
                if not is_wider or one.may_extend(start):
                    path = self.path if is_wider else one.head.partition("/")[2]
                    is_plain = one.is_exact or one.is_prefix or (one.is_open_ended and one.matches(start))
                    yield _Spot(path, one.is_exact, "" if is_plain else one.text)

    def _prefixes(self, key: AccessKey, action: Action, top: str) -> list[str]:
        """Return prefixes below `top` that policies may treat differently. A wildcard stands for some name."""
        user = facts_of(key, Request(action)).user
        texts = set()
        for policy in filter(None, (key.parsed_policy, limit_of(key), self.rules.policy)):
            for one in (*policy.allows.get(action, ()), *policy.denies.get(action, ())):
                for test in one.conditions:
                    if test.key == _PREFIX:
                        texts |= {substituted(text, user) for text in test.texts}
                        if one.is_deny or test.operator.is_negated or test.operator.base == "Null":
                            texts.add("*")  # what it does not name may be allowed
        rests = {rest for text in texts for rest in rests_after(text, top)}
        return sorted({top + one for rest in rests for one in (rest, rest.rstrip("*"))} - {top})

    def _through(self, key: AccessKey, door: _Door, action: Action, spot: _Spot, *, is_guarded: bool) -> Way | None:
        """Return the way by which a door allows an action at a spot, without its actions."""
        is_named = spot.is_file or action.target == "listing"
        tags = self.tags if action in _ON_CURRENT else None
        path = spot.path if is_named and action.target != "bucket" else None
        request = Request(action, self.bucket, path, _unknown, self.now_ms, tags, spot.path)
        by = door.way.by
        if spot.above is not None:
            request = replace(request, path=spot.above, context=_without_delimiter)
            by += f", in a listing of {self.bucket}/{spot.above}"
        facts = facts_of(key, request)
        doubts = []
        if door.statement:
            applies = door.statement.matches(facts)
            if applies is False or (door.alone and not allowed_by_policies(facts, None, door.alone).is_allowed):
                return None
            doubts += [_doubt(door.statement, facts)] if applies is None or door.statement.conditions else []
        if is_guarded:
            decision = evaluate(key, request, self.rules)
            if decision.is_denied or decision.source in LIMITS:
                return None
            if decision.source != "operator" or action.target != "bucket":
                doubts += self._refusals(key, facts)
        if (door.is_public or key.is_anonymous) and self._may_be_private(door, action):
            if self._whole.is_file and action in _ON_CURRENT:
                return None
            doubts.append(_Doubt(is_partial=True, reason="objects with the ACL private"))
        place = spot.pattern or f"{self.bucket}/{spot.path}"
        is_partial = spot.path != self.path or bool(spot.pattern) or spot.is_file != self._whole.is_file
        way = structs.replace(door.way, by=by, place=place, is_partial=is_partial)
        for one in filter(any, doubts):
            way = structs.replace(
                way,
                is_partial=way.is_partial or one.is_partial,
                conditions=tuple(sorted({*way.conditions, *one.conditions})),
                exceptions=way.exceptions if one.reason in ("", *way.exceptions) else (*way.exceptions, one.reason),
            )
        return way

    def _may_be_private(self, door: _Door, action: Action) -> bool:
        if not self.rules.follows_acls or door.way.source == "object_acl":
            return False
        return depends_on_acl(action, _PUBLIC_GRANT) and (self.acls.has_private or action in ON_VERSIONS)

    def _refusals(self, key: AccessKey, facts: ConditionFacts) -> Iterator[_Doubt]:
        """Yield what may refuse a request that is not certainly refused."""
        action = facts.request.action
        limit = limit_of(key)
        policies: dict[Source, Policy | None] = {
            "key_policy": key.parsed_policy,
            "bucket_policy": self.rules.policy,
            "account": limit,
        }
        for source, policy in policies.items():
            for one in policy.denies.get(action, ()) if policy else ():
                if one.matches(facts) is None:
                    yield _doubt(one, facts)._replace(reason=f"what {_name_of(source, one)} denies")
        if limit:
            doubts = [_doubt(one, facts) for one in limit.allows.get(action, ()) if one.matches(facts) is not False]
            if _Doubt() not in doubts:
                yield from (one._replace(reason="what its own policy does not allow") for one in doubts)


def _unknown(_: str) -> None:
    """A `RequestContext` without any known value."""


def _without_delimiter(name: str) -> Sequence[str] | None:
    return () if name == "s3:delimiter" else None


@lru_cache(maxsize=256)
def _granted_by(rights: tuple[BucketRight, ...], *, is_public: bool, is_folder: bool) -> list[Action]:
    key = AccessKey(id=ANONYMOUS_ID if is_public else "key", grants={"bucket/a/" if is_folder else "bucket": rights})
    return [one for one in ACTIONS if evaluate(key, Request(one, "bucket", "a/")).is_allowed]


def _name_of(source: Source, statement: Statement) -> str:
    return decided_by(source, statement).statement_name


@lru_cache(maxsize=256)  # the members of a team share their policy
def _policy_doors(policy: Policy, bucket: str) -> list[_Door]:
    return [_statement_door(one, None) for one in policy.statements if not one.is_deny and one.may_concern(bucket)]


def _statement_door(statement: Statement, alone: BucketRules | None) -> _Door:
    origin = statement.origin
    if alone:
        way = Way("bucket_policy", _name_of("bucket_policy", statement))
    elif origin and origin.policy:
        way = Way("named_policy", _name_of("key_policy", statement), policy=origin.policy, group=origin.group)
    else:
        way = Way("key_policy", _name_of("key_policy", statement))
    is_public = alone is not None and statement.is_public
    return _Door(way, _shown_actions(statement), (), statement, alone, is_public=is_public)


def _shown_actions(statement: Statement) -> list[Action]:
    """Return the main actions of a statement. Without any, it may still reach objects, for example their tags."""
    found = [one for one in ACTIONS if one in statement.actions]
    others = [*(() if found else _ON_OBJECTS), *(() if Action.PUT_POLICY in found else _ON_RULES)]
    return found + [one for one in others if one in statement.actions]


def _doubt(statement: Statement, facts: ConditionFacts) -> _Doubt:
    """Return on what it depends whether a statement applies, given that it may."""
    names = {test.key for one in (statement, *statement.unless) for test in one.conditions} - {*CALLER_KEYS, _PREFIX}
    is_partial = (
        facts.resource is None and (replace(statement, conditions=()) if names else statement).matches(facts) is None
    )
    return _Doubt(is_partial, tuple(names))


def _merged(found: Sequence[tuple[Way, Action]]) -> list[Way]:
    actions: dict[Way, dict[str, None]] = {}
    for way, action in found:
        actions.setdefault(way, {})[action.permission] = None
    return [structs.replace(way, actions=tuple(names)) for way, names in actions.items()]
