"""Groups and named policies."""

from collections.abc import Iterable

from aiohttp import web

from dynafs.api.policy_problems import locating
from dynafs.api.teams import (
    AttachmentChange,
    ChangedAttachments,
    Group,
    Groups,
    MemberChange,
    NamedPolicies,
    NamedPolicy,
    NamedPolicyText,
)
from dynafs.core.access import check_key_id
from dynafs.core.access.key import DISABLED_UNIX_MS
from dynafs.core.access.records import GroupRecord, PolicyRecord, UserRecord, meaning_of
from dynafs.core.access.teams.records import BUILT_IN, check_team_name, group_id, kind_of, name_of, policy_id
from dynafs.core.access.teams.roster import Roster
from dynafs.errors import RequestInvalid
from dynafs.http.headers.fields import write_condition_of
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery, decoded
from dynafs.http.routing.route import Call, PlainCall
from dynafs.objects.catalog.policies import policy_etag
from dynafs.services import Services


def group_name(rest: str) -> str:
    """Return the group that NAME or NAME/ACTION, still percent-encoded, names. Raises RequestInvalid."""
    return check_team_name(decoded(rest.partition("/")[0], "group"), "group")


def policy_name(rest: str) -> str:
    """Return the policy that NAME, still percent-encoded, names. Raises RequestInvalid."""
    return check_team_name(decoded(rest, "policy"), "policy")


class TeamRoutes:
    """Shows and changes groups and named policies.

    A change does not return its group or policy: finding the members takes a listing, which needs more nodes.
    """

    def __init__(self, services: Services) -> None:
        self._teams = services.teams
        self._records = services.key_records
        self._clock = services.clock
        self._confirm_operator = services.effective_keys.confirm_operator

    async def list_groups(self, _: PlainCall) -> web.StreamResponse:
        """List all groups."""
        roster = await self._teams.roster()
        now_ms = self._clock.wall_ms()
        return json_response(Groups([_group(one, roster, now_ms) for one in roster.named(GroupRecord).values()]))

    async def show_group(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Show one group."""
        group = await self._records.require_as(GroupRecord, group_id(call.target))
        return json_response(_group(group, await self._teams.roster(), self._clock.wall_ms()))

    async def make_group(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Create a group, unless it exists."""
        await self._confirm_operator(call.caller.key)
        await self._teams.make_group(call.target)
        return web.Response(status=204)

    async def remove_group(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Delete a group, but not its members."""
        await self._confirm_operator(call.caller.key)
        await self._teams.remove_group(call.target)
        return web.Response(status=204)

    async def disable_group(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Disable a group."""
        return await self._set_disabled(call, is_disabled=True)

    async def enable_group(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Enable a group."""
        return await self._set_disabled(call, is_disabled=False)

    async def change_members(self, call: Call[str, NoQuery, MemberChange]) -> web.StreamResponse:
        """Add and remove members. If one of the keys is missing, nothing changes."""
        joining = [check_key_id(one) for one in call.body.add]
        leaving = [check_key_id(one) for one in call.body.remove]
        _check_apart(joining, leaving, "remove")
        await self._confirm_operator(call.caller.key)
        await self._teams.change_members(call.target, joining, leaving)
        return web.Response(status=204)

    async def attach_to_group(self, call: Call[str, NoQuery, AttachmentChange]) -> web.StreamResponse:
        """Attach and detach the policies of a group."""
        return await self._attach(call, group_id(call.target))

    async def attach_to_key(self, call: Call[str, NoQuery, AttachmentChange]) -> web.StreamResponse:
        """Attach and detach the named policies of a key."""
        return await self._attach(call, call.target)

    async def list_policies(self, _: PlainCall) -> web.StreamResponse:
        """List all named policies."""
        roster = await self._teams.roster()
        return json_response(NamedPolicies([_policy(one, roster) for one in roster.named(PolicyRecord).values()]))

    async def show_policy(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Show one named policy."""
        shown = _policy(
            await self._records.require_as(PolicyRecord, policy_id(call.target)), await self._teams.roster()
        )
        return json_response(shown, headers={"ETag": f'"{policy_etag(shown.policy)}"'})

    async def put_policy(self, call: Call[str, NoQuery, NamedPolicyText]) -> web.StreamResponse:
        """Create or replace a named policy."""
        text = call.body.policy
        from_minio = None if call.body.rules is None else call.body.rules == "minio"
        only_if = write_condition_of(call.request.headers)
        await self._confirm_operator(call.caller.key)
        with locating(text):
            await self._teams.put_policy(call.target, text, from_minio=from_minio, only_if=only_if)
        return web.Response(status=204)

    async def remove_policy(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Delete a named policy that is not attached."""
        await self._confirm_operator(call.caller.key)
        await self._teams.remove_policy(call.target)
        return web.Response(status=204)

    async def _set_disabled(self, call: Call[str, NoQuery, None], *, is_disabled: bool) -> web.StreamResponse:
        await self._confirm_operator(call.caller.key)
        await self._teams.set_disabled(group_id(call.target), is_disabled=is_disabled)
        return web.Response(status=204)

    async def _attach(self, call: Call[str, NoQuery, AttachmentChange], holder_id: str) -> web.StreamResponse:
        _check_apart(call.body.attach, call.body.detach, "detach")
        await self._confirm_operator(call.caller.key)
        done = await self._teams.change_policies(holder_id, attach=call.body.attach, detach=call.body.detach)
        return json_response(ChangedAttachments(done.attached, done.detached))


def _check_apart(given: Iterable[str], taken: Iterable[str], field: str) -> None:
    if both := set(given).intersection(taken):
        raise RequestInvalid(field, f"{min(both)!r} is in both lists")


def _group(group: GroupRecord, roster: Roster, now_ms: int) -> Group:
    members = [one for one in roster.below(group) if isinstance(one, UserRecord)]
    disabled = tuple(one.id for one in members if one.is_disabled or 0 < one.expires_unix_ms <= DISABLED_UNIX_MS)
    return Group(
        name_of(group.id),
        group.created_unix_ms,
        members=tuple(one.id for one in members),
        policies=tuple(roster.policies_of(group)),
        is_disabled=group.is_disabled,
        has_deny=roster.has_deny(group),
        from_minio=group.from_minio,
        disabled_members=disabled,
        expired_members=tuple(one.id for one in members if DISABLED_UNIX_MS < one.expires_unix_ms <= now_ms),
    )


def _policy(policy: PolicyRecord, roster: Roster) -> NamedPolicy:
    holders = [one.id for one in roster.below(policy)]
    return NamedPolicy(
        name_of(policy.id),
        policy.policy,
        rules=meaning_of(policy),
        is_built_in=policy.id in BUILT_IN,
        key_ids=tuple(one for one in holders if kind_of(one) == "key"),
        groups=tuple(name_of(one) for one in holders if kind_of(one) == "group"),
    )
