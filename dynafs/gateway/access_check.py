"""Answers what a key may do without doing it. Every answer comes from `Authorizer.decide`, as for real requests."""

import asyncio
import json
from collections.abc import Mapping, Sequence
from difflib import get_close_matches

from dynafs.access import AccessKey, Action
from dynafs.access.policy import S3_ACTIONS, Decision, RequestContext, actions_named, context_of
from dynafs.access.policy.condition_keys import CALLER_KEYS, CREATES_FILE, EXISTING_TAG, TAG_NAMES, parse_date
from dynafs.api.policies import AccessAnswer, AccessQuestion, ActionDecision, PathAccess
from dynafs.errors import RequestInvalid
from dynafs.files.name import FileName, check_bucket
from dynafs.gateway.authorization import Authorizer

_READ = (Action.GET_FILE, Action.LIST_FILES)
_WRITE = (Action.PUT_FILE, Action.DELETE_FILE)
#: Only the main actions of each right, or a policy that allows downloads and listings would not pass as `read`.
_OF_RIGHTS = {
    "get": (Action.GET_FILE,),
    "list": (Action.LIST_FILES,),
    "read": _READ,
    "write": _WRITE,
    "purge": (Action.DELETE_VERSION,),
    "admin": (*_READ, *_WRITE, Action.DELETE_VERSION, Action.PUT_POLICY, Action.DELETE_BUCKET),
    "create": (Action.CREATE_BUCKET,),
    "inspect": (Action.INSPECT,),
    "operate": (Action.OPERATE,),
}
#: {name: the usual action of that name}
_USUAL = {action.permission: action for action in reversed(Action) if action.target != "cluster"}
# Policies have one name for placing and lifting a hold, but grants tell them apart.
_USUAL["dynafs:LiftLegalHold"] = Action.LIFT_LEGAL_HOLD
#: Condition keys that follow from the key and the path.
_DERIVED = (*CALLER_KEYS, "s3:prefix")
_TIMES = ("aws:currenttime", "aws:epochtime")
#: Beginnings of condition keys that have a value without being given.
_IMPLIED = (EXISTING_TAG, TAG_NAMES[EXISTING_TAG], CREATES_FILE)


class _GivenContext:
    """The condition values of a question. absent: keys that statements have looked up in vain."""

    def __init__(self, given: Mapping[str, Sequence[str]]) -> None:
        for name in given:
            if name.lower() in _DERIVED:
                raise RequestInvalid("context", f"{name} follows from the key and the path, and cannot be given")
        self._given = context_of({"aws:SecureTransport": "false", **given})
        self.absent: set[str] = set()

    def __call__(self, name: str) -> Sequence[str] | None:
        found = self._given(name)
        if not found and name in _TIMES:
            # Either key sets the time for both.
            return [f"{parse_date(one):.0f}" for other in _TIMES for one in self._given(other) or ()]
        if not found and not name.startswith(_IMPLIED):
            self.absent.add(name)
        return found


class AccessCheck:
    """Its methods raise RequestInvalid and ReadQuorumLost."""

    def __init__(self, authorizer: Authorizer) -> None:
        self._authorizer = authorizer

    async def answer(self, key: AccessKey, question: AccessQuestion, rejection: str = "") -> AccessAnswer:
        """Return whether a key may do something, and why. rejection: why it cannot even authenticate."""
        actions = _actions_of(question)
        context = _GivenContext(question.context)
        bucket = question.bucket
        path = question.path
        if actions[0].target != "cluster":
            _check_place(bucket, path)
        if rejection:
            refused = [ActionDecision(one.permission, is_allowed=False, reason=rejection) for one in actions]
            return AccessAnswer(is_allowed=False, decisions=refused)
        decisions = []
        notes = []
        for action in actions:
            found = await self._decide(key, action, bucket, path, context)
            statement = await self._statement(key, bucket, found)
            decisions.append(ActionDecision(action.permission, found.is_allowed, found.reason, statement))
        if context.absent:
            notes.append(f"evaluated without {', '.join(sorted(context.absent))}")
        if _is_file(path):
            as_folder = await self._decide(key, actions[0], bucket, f"{path}/", context)
            if as_folder.is_allowed and not (decisions[0].is_allowed or decisions[0].statement):
                notes.append(f"for the folder, end the name with a slash: {bucket}/{path}/")
        return AccessAnswer(all(one.is_allowed for one in decisions), decisions, notes)

    async def at(self, key: AccessKey, bucket: str, path: str, context: RequestContext) -> PathAccess:
        """Return all that a key may do at a path, when it lists folder by folder."""
        _check_place(bucket, path)

        def browsing(name: str) -> Sequence[str] | None:
            return ("/",) if name == "s3:delimiter" else context(name)

        # All at once, so that they share the reads of the bucket's record.
        found = await asyncio.gather(
            *(
                self._decide(key, one, bucket, path, browsing if one.target == "listing" else context)
                for one in _USUAL.values()
            )
        )
        allowed = sorted(name for name, one in zip(_USUAL, found, strict=True) if one.is_allowed)
        return PathAccess(
            allowed,
            await self._authorizer.folders(key, bucket, browsing),
            await self._authorizer.folders(key, bucket, context, Action.PUT_FILE),
            (await self._decide(key, Action.READ_BUCKET, bucket, "", context)).is_allowed,
        )

    async def _decide(
        self, key: AccessKey, action: Action, bucket: str, path: str, context: RequestContext
    ) -> Decision:
        named = path if action.target in ("file", "listing") else None
        return await self._authorizer.decide(key, action, "" if action.target == "cluster" else bucket, named, context)

    async def _statement(self, key: AccessKey, bucket: str, decision: Decision) -> str:
        if decision.statement is None:
            return ""
        texts = [key.policy]
        if decision.source != "key_policy":
            texts = [one.text for one in await self._authorizer.policies(key, bucket) if one.text != key.policy]
        try:
            found = json.loads(texts[0])["Statement"]
            return json.dumps(found[decision.statement] if isinstance(found, list) else found, ensure_ascii=False)
        except (LookupError, ValueError):  # the policy was replaced since the decision
            return ""


def _actions_of(question: AccessQuestion) -> Sequence[Action]:
    word = question.action.lower()
    if word in _OF_RIGHTS:
        return _OF_RIGHTS["get" if word == "read" and _is_file(question.path) else word]
    name = f"s3:{word.removeprefix('s3:')}"
    known = {one.lower(): one for one in S3_ACTIONS}
    if name not in known:
        similar = known[next(iter(get_close_matches(name, known)), "s3:getobject")]
        advice = f"use one action such as {similar}, or one of {', '.join(_OF_RIGHTS)}"
        raise RequestInvalid("action", f"{question.action!r} is unknown; {advice}")
    if not (found := actions_named(name)):
        raise RequestInvalid("action", f"no request to dynafs takes {known[name]}")
    return found[:1]


def _is_file(path: str) -> bool:
    return bool(path) and not path.endswith("/")


def _check_place(bucket: str, path: str) -> None:
    if not bucket:
        raise RequestInvalid("bucket", "name a bucket, or a path in one")
    check_bucket(bucket)
    if path:
        FileName.parse(bucket, path)
