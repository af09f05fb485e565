"""Requests about groups, named policies and service accounts."""

from collections.abc import Sequence

from dynafs.api.keys import Key, KeySecret, MadeKey
from dynafs.api.teams import (
    AccountChange,
    Accounts,
    AttachmentChange,
    ChangedAttachments,
    Group,
    Groups,
    MemberChange,
    NamedPolicies,
    NamedPolicy,
    NamedPolicyText,
    NewAccount,
    Rules,
)
from dynafs.client.keys import key_path
from dynafs.client.policies import PolicyDocument, policy_text
from dynafs.client.requests.connection import Connection, encoded
from dynafs.client.requests.urls import quoted
from dynafs.core.access.teams.records import check_team_name


class TeamCalls(Connection):
    """Requests about groups, named policies and service accounts. Each raises the same errors as `request`."""

    async def groups(self) -> list[Group]:
        """Return all groups."""
        return (await self.json("GET", "/v1/groups", Groups)).groups

    async def group(self, name: str) -> Group:
        """Return one group."""
        return await self.json("GET", _group(name), Group)

    async def make_group(self, name: str) -> None:
        """Create a group, unless it exists."""
        await self._order("PUT", _group(name))

    async def remove_group(self, name: str) -> None:
        """Delete a group. Its members stay, without its policies."""
        await self._order("DELETE", _group(name))

    async def set_group_disabled(self, name: str, *, is_disabled: bool) -> None:
        """Disable or enable a group."""
        await self._order("POST", f"{_group(name)}/{'disable' if is_disabled else 'enable'}")

    async def change_members(self, name: str, *, add: Sequence[str] = (), remove: Sequence[str] = ()) -> None:
        """Add keys to a group and remove others, by their ids."""
        await self._order("POST", f"{_group(name)}/members", encoded(MemberChange(tuple(add), tuple(remove))))

    async def change_group_policies(
        self, name: str, *, attach: Sequence[str] = (), detach: Sequence[str] = ()
    ) -> ChangedAttachments:
        """Attach named policies to a group and detach others, in one step."""
        change = AttachmentChange(tuple(attach), tuple(detach))
        return await self.json("POST", f"{_group(name)}/policies", ChangedAttachments, data=encoded(change))

    async def change_key_policies(
        self, key_id: str, *, attach: Sequence[str] = (), detach: Sequence[str] = ()
    ) -> ChangedAttachments:
        """Attach named policies to a key and detach others, in one step."""
        change = AttachmentChange(tuple(attach), tuple(detach))
        return await self.json("POST", f"{key_path(key_id)}/policies", ChangedAttachments, data=encoded(change))

    async def named_policies(self) -> list[NamedPolicy]:
        """Return all named policies."""
        return (await self.json("GET", "/v1/named-policies", NamedPolicies)).policies

    async def named_policy(self, name: str) -> NamedPolicy:
        """Return one named policy."""
        return await self.json("GET", _policy(name), NamedPolicy)

    async def set_named_policy(self, name: str, policy: PolicyDocument, *, rules: Rules | None = None) -> None:
        """Create or replace a named policy.

        rules: whose meaning it has. By default it keeps its meaning, and a new one has Amazon's.
        """
        await self._order("PUT", _policy(name), encoded(NamedPolicyText(policy_text(policy), rules)))

    async def remove_named_policy(self, name: str) -> None:
        """Delete a named policy, which must not be attached."""
        await self._order("DELETE", _policy(name))

    async def accounts(self, parent: str = "") -> list[Key]:
        """Return the service accounts of a key, by default of this client's."""
        query = {"parent": parent} if parent else {}
        return (await self.json("GET", "/v1/accounts", Accounts, query=query)).accounts

    async def account(self, account_id: str) -> Key:
        """Return one service account."""
        return await self.json("GET", _account(account_id), Key)

    async def make_account(self, new: NewAccount) -> MadeKey:
        """Create a service account. Only this response contains its secret."""
        return await self.json("POST", "/v1/accounts", MadeKey, statuses=(201,), data=encoded(new))

    async def change_account(self, account_id: str, change: AccountChange) -> Key:
        """Change a service account, and return it."""
        return await self.json("POST", _account(account_id), Key, data=encoded(change))

    async def set_account_secret(self, account_id: str, secret: str | None = None) -> MadeKey:
        """Replace a service account's secret, by default with a random one."""
        return await self.json("POST", f"{_account(account_id)}/secret", MadeKey, data=encoded(KeySecret(secret)))

    async def revoke_account(self, account_id: str) -> None:
        """End a service account permanently."""
        await self._order("DELETE", _account(account_id))

    async def set_own_secret(self, secret: str | None = None) -> MadeKey:
        """Replace the secret of this client's key, by default with a random one. Further requests need a new client."""
        return await self.json("POST", "/v1/session/secret", MadeKey, data=encoded(KeySecret(secret)))

    async def _order(self, method: str, path: str, body: bytes | None = None) -> None:
        async with self.request(method, path, statuses=(204,), data=body):
            return


def _group(name: str) -> str:
    return f"/v1/groups/{quoted(check_team_name(name, 'group'), 'group')}"


def _policy(name: str) -> str:
    return f"/v1/named-policies/{quoted(check_team_name(name, 'policy'), 'policy')}"


def _account(account_id: str) -> str:
    return f"/v1/accounts/{quoted(account_id, 'id')}"
