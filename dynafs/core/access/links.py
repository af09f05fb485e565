"""Links: a folder that visitors without a key may read, or add files to.

Rule: a link has no permissions of its own. Each request of a visitor is judged as one of the link's maker, by the
permissions that the maker has at that moment, and only the link's own routes accept its secret. The record has a hash
of that secret, and counts what visitors have added.

Alternatives: a signed URL cannot be listed, revoked alone, or given a total. A service account with a policy would be a
credential in every API, and could replace files.
"""

import hmac
import re
from collections.abc import Mapping
from hashlib import sha256
from typing import Literal

from msgspec.structs import replace

from dynafs.core.access.actions import Action
from dynafs.core.access.derived import limit_of
from dynafs.core.access.key import AccessKey
from dynafs.core.access.records import LinkRecord
from dynafs.core.access.session import SessionKey
from dynafs.core.access.signed_url import LIFETIME_S_MAX
from dynafs.core.access.teams.records import LINK_PREFIX
from dynafs.core.files.acl_controls import switches_of
from dynafs.errors import LinkFull, NotFound

ID_SIZE_BYTES = 8
SECRET_SIZE_BYTES = 20
#: Of one user, with her sessions and service accounts.
MAKER_LINKS_MAX = 500
LINKS_MAX = 10_000
#: That visitors can add through one link. Empty ones would never reach its total.
FILES_MAX = 10_000
#: Under way through one link. A further one displaces the oldest, which has most likely ended with its node.
UPLOADS_MAX = 256
#: Makes a bucket's admin, who sees all its links, and whose links may outlast `LIFETIME_S_MAX`.
ADMIN_ACTION = Action.PUT_BUCKET_ACL
#: What visitors do, by the kind of link.
ACTIONS = {"download": (Action.LIST_FILES, Action.GET_FILE), "upload": (Action.PUT_FILE,)}

#: Why a link admits nobody, whatever its maker's permissions are. Empty while it is in force.
Suspension = Literal["", "expiry", "maker", "bucket", "public_access_block"]

_NAME = re.compile(f"[0-9a-f]{{{2 * ID_SIZE_BYTES}}}")


def is_name(text: str) -> bool:
    """Return whether a text has the form of a link's id."""
    return bool(_NAME.fullmatch(text))


def link_id(name: str) -> str:
    """Return the id of a link's record. Raises NotFound."""
    if not is_name(name):
        # It may be a whole link, whose secret must not reach a log.
        raise NotFound("link", f"its id has {2 * ID_SIZE_BYTES} hexadecimal digits")
    return LINK_PREFIX + name


def secret_hash(secret: str) -> bytes:
    """Return the stored form of a secret. It is random and long, so a fast hash will do."""
    return sha256(secret.encode(errors="replace")).digest()


def has_secret(link: LinkRecord, secret: str) -> bool:
    """Return whether this is the secret of a link."""
    return hmac.compare_digest(link.secret_hash, secret_hash(secret))


def reference_of(key: AccessKey) -> str:
    """Return the id by which a key is found again. Never log it: it can contain a session token."""
    return f"{key.session.id}.{key.token}" if isinstance(key, SessionKey) else key.own_id


def is_maker(key: AccessKey, link: LinkRecord) -> bool:
    """Return whether a link is a key's own. One that a policy narrows has only those that it has made itself."""
    is_same_user = (key.id, key.id_created_ms) == (link.maker, link.maker_created_ms)
    return is_same_user and (limit_of(key) is None or reference_of(key) == link.made_with)


def needs_admin(link: LinkRecord, at_ms: int) -> bool:
    """Return whether a link works at some time only if its maker is an admin of its bucket."""
    return at_ms - link.created_unix_ms > LIFETIME_S_MAX * 1000


def blocking_switch(settings: Mapping[str, str]) -> str:
    """Return a switch of a bucket's public access block that is on, or nothing. Each of them refuses links."""
    return min(switches_of(settings), default="")


def with_upload(link: LinkRecord, upload_id: bytes, name_digest: bytes, size_bytes: int) -> LinkRecord:
    """Return a link after room was set aside for an upload. Repeating this changes nothing. Raises LinkFull."""
    if upload_id in link.uploads:
        return link
    if link.used_files >= FILES_MAX:
        raise LinkFull(f"this link has taken {FILES_MAX} files, which is its limit", left_bytes=0)
    if size_bytes > (left_bytes := link.total_bytes - link.used_bytes):
        raise LinkFull(
            f"the file has {size_bytes} bytes, but this link has room for {left_bytes}", left_bytes=left_bytes
        )
    uploads = dict([*link.uploads.items(), (upload_id, name_digest)][-UPLOADS_MAX:])
    return replace(link, used_bytes=link.used_bytes + size_bytes, used_files=link.used_files + 1, uploads=uploads)


def without_upload(link: LinkRecord, upload_id: bytes, size_bytes: int, *, is_charged: bool) -> LinkRecord:
    """Return a link after an upload has ended. Repeating this changes nothing.

    is_charged: whether the file may have been stored. If not, its room is free again.
    """
    if upload_id not in link.uploads:
        return link
    link = replace(link, uploads={one: name for one, name in link.uploads.items() if one != upload_id})
    return (
        link if is_charged else replace(link, used_bytes=link.used_bytes - size_bytes, used_files=link.used_files - 1)
    )
