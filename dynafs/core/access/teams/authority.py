"""Who may manage a key's secret and its service accounts."""

from enum import StrEnum

from dynafs.core.access.derived import DerivedKey
from dynafs.core.access.key import AccessKey
from dynafs.core.access.rights import Right
from dynafs.core.access.session import SessionKey
from dynafs.errors import Forbidden


class Chore(StrEnum):
    """What a user with `self_service` may do, by its name in MinIO's policies."""

    SET_SECRET = "admin:CreateUser"  # noqa: S105
    LIST_ACCOUNTS = "admin:ListServiceAccounts"
    CREATE_ACCOUNT = "admin:CreateServiceAccount"
    CHANGE_ACCOUNT = "admin:UpdateServiceAccount"
    REMOVE_ACCOUNT = "admin:RemoveServiceAccount"


#: As in MinIO, no Deny keeps a user from finding and revoking a leaked account.
_UNDENIABLE = (Chore.LIST_ACCOUNTS, Chore.REMOVE_ACCOUNT)


def check_authority(caller: AccessKey, chore: Chore, user_id: str) -> None:
    """Raise Forbidden unless a caller may do a chore for a user.

    An account has at most its parent's permissions, so a user who makes one gains nothing. A session or a restricted
    account would: it acts under its parent's id, and could leave its own limits behind.

    caller: an effective key.
    """
    if caller.allows(Right.OPERATE) and (chore is Chore.LIST_ACCOUNTS or not isinstance(caller, SessionKey)):
        return
    policy = caller.parsed_policy
    if isinstance(caller, DerivedKey):
        reason = "sessions and service accounts manage no credentials; use the user's own key"
    elif caller.id != user_id:
        reason = "only an operator manages the credentials of another user"
    elif not caller.self_service:
        reason = f"the key lacks the permission self-service; see `dynafs key allow {caller.id} self-service`"
    elif policy and chore not in _UNDENIABLE and policy.admin.is_denied(chore):
        reason = f"a policy of the key denies {chore}"
    else:
        return
    raise Forbidden(Right.OPERATE, reason=reason)
