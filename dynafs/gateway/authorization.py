"""The one place that decides whether a request is allowed."""

from dynafs.access import ANONYMOUS_ID, AccessKey, Action
from dynafs.access.rights import IN_BUCKETS
from dynafs.catalog.bucket_access import BucketAccess
from dynafs.errors import Forbidden, Unauthorized

#: The key of `http.token`, and of every client of a node that has none. No stored key can have its id.
ROOT_KEY = AccessKey(id="token", grants={"*": ("admin",)}, rights=("operate",))
#: The key of a client without a credential while nothing is public. It does not even learn which buckets exist.
NO_KEY = AccessKey(id=ANONYMOUS_ID)


class Authorizer:
    """Authorizes the requests of all APIs."""

    def __init__(self, access: BucketAccess) -> None:
        self._access = access

    async def authorize(self, key: AccessKey, action: Action, bucket: str = "", path: str | None = None) -> None:
        """Raise Forbidden, or Unauthorized for a client without a credential, unless the key may take the action.

        bucket: empty for the cluster. path: of the file, or the prefix of a listing. It is None for the bucket itself,
        and in a router's early check of a request whose names are not parsed yet; each of them is authorized again.
        Grants cover whole buckets, so no rule depends on the path. Raises what `BucketAccess.allows` raises.
        """
        del path
        if key is ROOT_KEY:
            return
        right = action.right
        if not (action.needs_key and key.is_anonymous):
            if key.allows(right, bucket):
                return
            if key is not NO_KEY and await self._access.allows(key, right, bucket, is_own=action.needs_key):
                return
        if key.is_anonymous:
            raise Unauthorized(
                "a key is needed: send Authorization: Bearer ID.SECRET, or this node's http.token instead of ID.SECRET"
            )
        raise Forbidden(right, bucket if right in IN_BUCKETS else "")
