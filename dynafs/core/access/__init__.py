"""Access: which requests a key allows.

Problem: one shared token lets every client read, write, delete and operate. Clients need keys with rights of their own,
that expire and can be revoked, and links to single files for clients without a key.

Rule: every request is an action (`actions.Action`) that needs one right (`rights.Right`) or a `policy` that allows it.
A key's secret is kept sealed, not hashed, because signatures are computed with it (signed URLs here, SigV4 of S3
clients).

Each kind of stored record has its own type (`records`), and a change that is meant for another kind is refused
(`kinds`). Requests are judged by an `AccessKey`, which is made of these records and never stored.
A link to a folder is a record too, but no key (`links`).

Alternatives: hashed secrets cannot verify signatures. Tokens that carry their rights (JWT) cannot be revoked before
they expire.

Tested by examples and properties in tests/core/access.
"""

from typing import TYPE_CHECKING

from dynafs.lazy import lazy_exports

if TYPE_CHECKING:
    from dynafs.core.access.actions import Action
    from dynafs.core.access.credential import Credential, read_credential
    from dynafs.core.access.key import ANONYMOUS_ID, AccessKey, check_key_id, check_secret
    from dynafs.core.access.rights import BucketRight, ClusterRight, Right
    from dynafs.core.access.signed_url import SIGNATURE_FIELDS, SignedUrlClaims, sign_url
else:
    __getattr__, __dir__ = lazy_exports(__name__, ".rights", ".actions", ".key", ".credential", ".signed_url")

__all__ = [
    "ANONYMOUS_ID",
    "SIGNATURE_FIELDS",
    "AccessKey",
    "Action",
    "BucketRight",
    "ClusterRight",
    "Credential",
    "Right",
    "SignedUrlClaims",
    "check_key_id",
    "check_secret",
    "read_credential",
    "sign_url",
]
