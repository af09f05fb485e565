"""Policies of buckets and keys, and questions about what a key may do."""

from contextlib import suppress

from aiohttp import web

from dynafs.api.headers import POLICY_RULES
from dynafs.api.policies import AccessQuestion, PathAccess, PolicyDraft, PolicyProblem, PolicyProblems, PolicyText
from dynafs.api.policy_problems import locating, problem_in, problems_of
from dynafs.core.access import ANONYMOUS_ID, AccessKey, Action, Right, check_key_id
from dynafs.core.access.kinds import as_policy_holder
from dynafs.core.access.minio.documents import MINIO_POLICY_SIZE_BYTES_MAX
from dynafs.core.access.policy.document import read_document
from dynafs.core.access.policy.visitors import opens_files
from dynafs.core.access.records import AccountRecord, AnonymousRecord, KeyRecord, PolicyRecord, meaning_of
from dynafs.core.access.teams.authority import Chore
from dynafs.core.access.teams.effective import effective_key
from dynafs.core.access.teams.records import policy_id
from dynafs.core.files.name import check_bucket
from dynafs.errors import NotFound, PolicyInvalid, PublicAccessBlocked, ReadQuorumLost, RequestInvalid
from dynafs.http.access.permissions import Access
from dynafs.http.headers.fields import write_condition_of
from dynafs.http.native.queries import AccessQuery
from dynafs.http.pipeline.request import Request
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.objects.catalog.policies import policy_etag
from dynafs.objects.gateway.access_check import AccessCheck
from dynafs.objects.gateway.authorization import NO_KEY, ROOT_KEY
from dynafs.objects.teams.accounts import AccountTerms
from dynafs.objects.teams.teams import with_document
from dynafs.services import Services


class PolicyRoutes:
    """Shows, changes and validates policies."""

    def __init__(self, services: Services) -> None:
        self._keys = services.access_keys
        self._confirm_operator = services.effective_keys.confirm_operator
        self._accounts = services.accounts
        self._policies = services.bucket_policies
        self._records = services.key_records
        self._file_acls = services.file_acls

    async def show_of_bucket(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Show a bucket's policy."""
        return _shown(await self._policies.read(call.target), (await self._policies.mark(call.target)).rules)

    async def set_of_bucket(self, call: Call[str, NoQuery, PolicyText]) -> web.StreamResponse:
        """Replace a bucket's policy."""
        text = call.body.policy
        with locating(text):
            policy = await self._policies.replace(call.target, text, write_condition_of(call.request.headers))
        if opens_files(call.target, policy):
            await self._file_acls.warn_if_off(call.target)
        return _shown(policy.text, (await self._policies.mark(call.target)).rules)

    async def remove_of_bucket(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Remove a bucket's policy."""
        await self._policies.remove(call.target, write_condition_of(call.request.headers))
        return web.Response(status=204)

    async def show_of_key(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Show a key's policy."""
        return _shown_of_key(await self._keys.show(call.target))

    async def set_of_key(self, call: Call[str, NoQuery, PolicyText]) -> web.StreamResponse:
        """Replace a key's policy."""
        text = call.body.policy
        await self._confirm_operator(call.caller.key)
        with locating(text or " "):
            read_document(text, MINIO_POLICY_SIZE_BYTES_MAX)  # an empty text must not remove the policy
            return _shown_of_key(await self._change_key(call.request, call.target, text))

    async def remove_of_key(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Remove a key's policy."""
        await self._confirm_operator(call.caller.key)
        await self._change_key(call.request, call.target, "")
        return web.Response(status=204)

    async def validate(self, call: Call[None, NoQuery, PolicyDraft]) -> web.StreamResponse:
        """List the problems of a policy."""
        call.request.details = None  # an editor's drafts would crowd changes out of the audit log
        draft = call.body
        if sum(one is not None for one in (draft.bucket or None, draft.key, draft.parent, draft.named)) > 1:
            raise RequestInvalid("policy", "name only one of bucket, key, parent and named")
        try:
            problems = await self._try(draft, call.access)
        except PolicyInvalid as error:
            problems = [problem_in(draft.policy, error)]
        except PublicAccessBlocked as error:
            problems = [PolicyProblem(error.message, (), 1, 1)]
        return json_response(PolicyProblems(problems))

    async def _try(self, draft: PolicyDraft, access: Access) -> list[PolicyProblem]:
        """Do all that storing a policy does before it writes. Only who may store it learns what is stored now."""
        text = draft.policy
        bucket = check_bucket(draft.bucket) if draft.bucket else None
        if draft.named is not None:
            await access.require(Action.OPERATE)
            found = await self._records.read(policy_id(draft.named)) if draft.named else None
            named = found if isinstance(found, PolicyRecord) else PolicyRecord(id="", from_minio=draft.rules == "minio")
            with_document(named, text, 0, is_minio=named.from_minio)
            return []
        if (key := await self._meant_key(draft, access.key)) is not None:
            _with_policy(key, text, has_minio_parent=await self._accounts.has_minio_parent(key))
            return []
        with suppress(NotFound, ReadQuorumLost):  # the text alone can be checked all the same
            if bucket and await access.allows(Action.PUT_POLICY, bucket):
                await self._policies.check(bucket, text)
                return []
        return problems_of(text, bucket, from_minio=draft.rules == "minio")

    async def _meant_key(self, draft: PolicyDraft, caller: AccessKey) -> KeyRecord | None:
        if draft.parent is not None:
            await self._accounts.authorize(caller, Chore.CREATE_ACCOUNT, draft.parent)
            return AccountRecord(id=self._keys.new_id(), parent=check_key_id(draft.parent))
        if draft.key is None:
            return None
        key_id = check_key_id(draft.key)
        return await (self._keys.show(key_id) if caller.allows(Right.OPERATE) else self._accounts.show(caller, key_id))

    async def _change_key(self, request: Request, key_id: str, text: str) -> KeyRecord:
        only_if = write_condition_of(request.headers)
        has_minio_parent = bool(text) and await self._accounts.has_minio_parent(await self._keys.show(key_id))

        def changed(found: KeyRecord) -> KeyRecord:
            key = as_policy_holder(found)
            wanted = _with_policy(key, text, has_minio_parent=has_minio_parent)
            # A retry finds its own policy.
            if only_if and key != wanted and (failure := only_if.failure_of_etag(policy_etag(key.policy))):
                raise failure
            return wanted

        return await self._keys.update(key_id, changed)


class CheckRoutes:
    """Evaluates requests without carrying them out."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._check = AccessCheck(services.authorizer)

    async def of_key(self, call: Call[str, NoQuery, AccessQuestion]) -> web.StreamResponse:
        """Answer whether a key may do something."""
        services = self._services
        key, rejection = await self._key(call.target)
        rejection = key.rejection(services.clock.wall_ms()) or rejection
        answer = await self._check.answer(key, call.body, rejection)
        if key.is_anonymous and not services.settings.http.token:
            answer.notes.append("this node has no http.token, so its HTTP port treats everyone as the key `token`")
        return json_response(answer)

    async def of_caller(self, call: Call[None, AccessQuery, None]) -> web.StreamResponse:
        """Show what the caller may do at a path."""
        query = call.query
        key = await self._everyone() if query.anonymous else call.caller.key
        found = await self._check.at(key, query.bucket, query.path, call.access.context)
        return json_response(PathAccess(found.actions, []) if query.anonymous else found)

    async def _everyone(self) -> AccessKey:
        return await self._services.bucket_access.everyone() or NO_KEY

    async def _key(self, key_id: str) -> tuple[AccessKey, str]:
        """Return an effective key, and why it is rejected although it may be in force."""
        if key_id in (ANONYMOUS_ID, ROOT_KEY.id):
            return await self._everyone() if key_id == ANONYMOUS_ID else ROOT_KEY, ""
        keys = self._services.access_keys
        stored = await keys.show(key_id)
        key = effective_key(stored, await self._services.key_records.around(stored))
        if key is None:
            assert isinstance(stored, AccountRecord)
            return AccessKey(id=key_id), f"its parent {stored.parent} was revoked"
        return key, "the key cannot be opened with this cluster.secret" if keys.is_unreadable(stored) else ""


def _with_policy(found: KeyRecord, text: str, *, has_minio_parent: bool) -> KeyRecord:
    key = as_policy_holder(found)
    if isinstance(key, AccountRecord):
        return AccountTerms(policy=text).applied_to(key, has_minio_parent=has_minio_parent)
    return key.with_policy(text)


def _shown(text: str, rules: str) -> web.StreamResponse:
    return json_response(PolicyText(text), headers={"ETag": f'"{policy_etag(text)}"', POLICY_RULES: rules})


def _shown_of_key(key: KeyRecord) -> web.StreamResponse:
    return _shown("" if isinstance(key, AnonymousRecord) else key.policy, meaning_of(key))
