"""Uploads through a link, which add files up to a total and never replace one.

Rule: before the body is read, a conditional change of the link's record sets its size aside and claims its name. So
visitors on any number of nodes stay within the total together, and only one of them tries a name. The room is given
back only if the file was certainly not stored: after a crash, a link takes less than its total, and never more.
"""

import asyncio
import re
from contextlib import suppress
from functools import partial
from hashlib import sha256

from dynafs.cluster.coordinator.sender import without_sender
from dynafs.core.access import Action
from dynafs.core.access.links import with_upload, without_upload
from dynafs.core.access.records import LinkRecord
from dynafs.core.files import FileName
from dynafs.core.files.history.ids import NULL_ID
from dynafs.core.files.versioning import VersioningMode
from dynafs.core.files.write_condition import IF_ABSENT
from dynafs.errors import (
    DynafsError,
    Forbidden,
    NameInvalid,
    NotFound,
    Overloaded,
    PreconditionFailed,
    QuotaExceeded,
    RequestInvalid,
    Unauthorized,
)
from dynafs.http.access.conditions import IF_NONE_MATCH
from dynafs.http.access.permissions import Access
from dynafs.http.connections.pace import Pace
from dynafs.http.headers.upload_headers import content_type_of
from dynafs.http.pipeline.request import Request
from dynafs.http.shared.bodies import body_of
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.services import Services

_SUFFIX_SIZE_BYTES = 5
_UPLOAD_ID_SIZE_BYTES = 8
#: The name of a file on any system, without a folder. Its stem ends at the first dot that is not at the start.
_NAME = re.compile(r"(?!\.\.?$)(\.?[^./\\\x00-\x1f]*)([^/\\\x00-\x1f]*)")


async def add_file(request: Request, access: Access, link: LinkRecord, given: str) -> None:
    """Store a request's body in the folder of a link, with a random suffix if its name is taken. Raises DynafsError."""
    services = access.services
    if (size_bytes := request.content_length) is None:
        raise RequestInvalid("Content-Length", "a link needs the size of a file before its contents")
    plain, suffixed = _names(link, given, services.clock.random_bytes(_SUFFIX_SIZE_BYTES).hex())
    # An eventually consistent bucket cannot tell whether a name is free.
    is_strong = not (await services.buckets.find(link.bucket)).is_available
    access = access.given({IF_NONE_MATCH: ("*",) if is_strong else ()})
    for name in plain, suffixed:  # both, or a refusal would tell which one is used
        await access.require(Action.PUT_FILE, name.bucket, name.path)
    pace = Pace(request.share, services.settings.http)
    info = BodyInfo(size_bytes, content_type_of(request.headers, given), client=pace)
    upload_id = services.clock.random_bytes(_UPLOAD_ID_SIZE_BYTES)
    is_charged = False

    async def before_commit() -> None:
        nonlocal is_charged
        await access.permit.recheck()
        is_charged = True

    try:
        is_claimed = await _begin(services, link, upload_id, plain, size_bytes)
        name = plain if is_strong and is_claimed and not await _is_taken(services, plain) else suffixed
        request.subject.set_file(name)
        write = Write(name, IF_ABSENT if is_strong else None, recheck=before_commit, actor=access.actor)
        await services.gateway.put(write, info, body_of(request.general, pace))
        is_charged = True
    except PreconditionFailed:
        is_charged = False
        raise Overloaded("the file was not stored", is_clients_fault=True) from None
    except QuotaExceeded, Forbidden, Unauthorized:
        is_charged = False
        raise
    finally:
        ended = partial(without_upload, upload_id=upload_id, size_bytes=size_bytes, is_charged=is_charged)
        with without_sender(), suppress(DynafsError):
            await asyncio.shield(services.links.change(link, ended))


def _names(link: LinkRecord, given: str, suffix: str) -> tuple[FileName, FileName]:
    """Return the name that a visitor asks for, and the same with a suffix before its extensions. Raises NameInvalid."""
    if not given or (parts := _NAME.fullmatch(given)) is None:
        raise NameInvalid("name", "use the name of a file, without slashes and control characters")
    suffixed = FileName.parse(link.bucket, f"{link.folder}{parts[1]}-{suffix}{parts[2]}")
    return FileName(link.bucket, link.folder + given), suffixed


async def _begin(services: Services, link: LinkRecord, upload_id: bytes, name: FileName, size_bytes: int) -> bool:
    """Set room aside for an upload, and return whether it is the first of those under way that wants its name."""
    digest = sha256(name.key).digest()[:_UPLOAD_ID_SIZE_BYTES]
    changed = await services.links.change(link, lambda one: with_upload(one, upload_id, digest, size_bytes))
    if changed is None:
        raise Unauthorized("this link was revoked")
    return next(one for one, wanted in changed.uploads.items() if wanted == digest) == upload_id


async def _is_taken(services: Services, name: FileName) -> bool:
    try:
        await services.gateway.stat(name)
    except NotFound as error:
        # While versioning is suspended, a write also removes a null version that lies behind a delete marker.
        may_hide_null = error.marker_id not in ("", NULL_ID)
        return may_hide_null and (await services.buckets.versioning(name.bucket)).mode is VersioningMode.SUSPENDED
    return True
