"""`dynafs share`: a presigned URL for one file, or a link to a folder."""

import shlex
from contextlib import suppress
from typing import Annotated

import typer
from msgspec import UNSET
from msgspec.structs import replace

from dynafs.api.keys import SignedUrl, UrlToSign
from dynafs.api.links import ADMIN_LIFETIME_S_MAX, Link
from dynafs.api.sizes import human_size, parse_size_bytes
from dynafs.api.times import local_time
from dynafs.cli.arguments import parse_duration_s
from dynafs.cli.connection import Connection, connected
from dynafs.cli.history.options import VersionIdOption
from dynafs.cli.key_names import key_words
from dynafs.cli.options import link_base
from dynafs.cli.output import EXIT_USAGE, fail, split_target, usage_errors
from dynafs.cli.targets import path_argument
from dynafs.cli.terminal import err, out
from dynafs.client import DynafsClient
from dynafs.core.access.signed_url import LIFETIME_S_MAX
from dynafs.errors import NotFound, ServerRefused

_SUSPENSIONS = {
    "expiry": "it has expired",
    "maker": "its maker's key has ended, is disabled or has a new secret",
    "permissions": "its maker has lost the permissions",
    "bucket": "its bucket was deleted",
    "public_access_block": "the bucket blocks public access",
}
_EXPIRES = "How long the link works: 15m, 12h, up to 7d; for a folder, longer with admin. Default: 1h, for a folder 7d."


@connected
def share(
    connection: Connection,
    context: typer.Context,
    target: Annotated[str | None, path_argument("An object, or a folder with a slash at its end.")] = None,
    expires: Annotated[str | None, typer.Option("--expires", metavar="DURATION", help=_EXPIRES)] = None,
    put: Annotated[bool, typer.Option("--put", help="Let the link store the object instead of reading it.")] = False,
    upload: Annotated[bool, typer.Option("--upload", help="Let visitors only add files to the folder.")] = False,
    total: Annotated[
        str | None, typer.Option("--total", metavar="SIZE", help="How much they may add together. Default: 1GiB.")
    ] = None,
    listing: Annotated[
        bool, typer.Option("--list", help="List the links to folders: all, or those that reach a path.")
    ] = False,
    revoke: Annotated[str | None, typer.Option("--revoke", metavar="ID", help="End a link to a folder.")] = None,
    *,
    version_id: VersionIdOption = None,
) -> None:
    """Print a link with which anyone can download an object or a folder, or upload.

    The link ends with its time, and with the key that it was made with.
    """
    given = {
        "BUCKET/PATH": target,
        "--expires": expires,
        "--put": put,
        "--upload": upload,
        "--total": total,
        "--list": listing,
        "--version-id": version_id,
    }

    def allow(purpose: str, *allowed: str) -> None:
        if others := [name for name, value in given.items() if value not in (None, False) and name not in allowed]:
            fail(f"{others[0]} does not go with {purpose}", EXIT_USAGE)

    if revoke is not None:
        allow("--revoke")
        _revoke(connection, revoke)
    elif listing:
        allow("--list", "BUCKET/PATH", "--list")
        _list(connection, target)
    elif not target:
        fail("name an object as BUCKET/PATH, or a folder as BUCKET/FOLDER/", EXIT_USAGE)
    elif target.endswith("/"):
        allow("a folder", "BUCKET/PATH", "--expires", "--upload", "--total")
        lasts_s = _lifetime_s(expires, "7d", ADMIN_LIFETIME_S_MAX)
        _share_folder(connection, context, target, lasts_s, _upload_bytes(total, is_upload=upload))
    else:
        if "/" not in target:
            fail(f"'{target}': name an object as BUCKET/PATH, or the whole bucket as {target}/", EXIT_USAGE)
        allow("an object; the name of a folder ends with a slash", "BUCKET/PATH", "--expires", "--put", "--version-id")
        bucket, path = split_target(target)
        lasts_s = _lifetime_s(expires, "1h", LIFETIME_S_MAX)
        wanted = UrlToSign(bucket=bucket, path=path, method="PUT" if put else "GET", lasts_s=lasts_s)
        _share_file(connection, context, wanted if version_id is None else replace(wanted, version_id=version_id))


def _lifetime_s(expires: str | None, default: str, lifetime_s_max: int) -> int:
    lasts_s = parse_duration_s(default if expires is None else expires)
    if lasts_s > lifetime_s_max:
        fail(f"--expires {expires}: a link works for at most {lifetime_s_max // 86400}d", EXIT_USAGE)
    return lasts_s


def _upload_bytes(total: str | None, *, is_upload: bool) -> int:
    if total is not None and not is_upload:
        fail("--total goes with --upload", EXIT_USAGE)
    with usage_errors():
        total_bytes = parse_size_bytes("1GiB" if total is None else total, "--total")
    if not total_bytes:
        fail("--total: a link for uploads needs room for at least one byte", EXIT_USAGE)
    return total_bytes if is_upload else 0


def _share_file(connection: Connection, context: typer.Context, wanted: UrlToSign) -> None:
    bucket = wanted.bucket
    path = wanted.path

    async def work(client: DynafsClient) -> SignedUrl:
        if wanted.method == "GET" and wanted.version_id is UNSET and await _is_only_folder(client, bucket, path):
            folder = shlex.quote(f"{bucket}/{path}/")
            fail(f"{bucket}/{path} is a folder; to share all of it, run: dynafs share {folder}", EXIT_USAGE)
        signed = await client.sign_url(wanted)
        if wanted.version_id is not UNSET:
            await client.describe(bucket, path, version_id=wanted.version_id)
        elif wanted.method == "GET" and not await _exists(client, bucket, path):
            err.warn(f"there is no object {bucket}/{path} yet; the link works as soon as there is one")
        return SignedUrl(link_base(context, client.url) + signed.url, signed.expires_unix_ms)

    connection.report(work, lambda found: out.say(found.url))


async def _is_only_folder(client: DynafsClient, bucket: str, path: str) -> bool:
    """Return whether a path names a folder and no object. A key for that folder alone may not ask for the object."""
    with suppress(ServerRefused):
        await client.stat(bucket, path)
        return False
    with suppress(ServerRefused):
        async for _ in client.list(bucket, f"{path}/", "/"):
            return True
    return False


async def _exists(client: DynafsClient, bucket: str, path: str) -> bool:
    try:
        await client.stat(bucket, path)
    except ServerRefused as error:
        if error.remote_code != NotFound.code:
            raise
        return False
    return True


def _share_folder(connection: Connection, context: typer.Context, target: str, lasts_s: int, upload_bytes: int) -> None:
    bucket, _, folder = target.partition("/")

    async def work(client: DynafsClient) -> Link:
        link = await client.create_link(bucket, folder, lasts_s=lasts_s, upload_bytes=upload_bytes)
        return replace(link, url=link_base(context, client.url) + link.url)

    def render(link: Link) -> None:
        out.say(link.url)
        gives = f"add up to {human_size(upload_bytes)} to" if upload_bytes else "download"
        cause = ", when your key ends" if link.expires_unix_ms < link.created_unix_ms + 1000 * lasts_s else ""
        err.say(f"Anyone with this link can {gives} {target} until {local_time(link.expires_unix_ms)}{cause}.")
        err.say(f"It is shown only now. To end it sooner: dynafs share --revoke {link.id}")

    connection.report(work, render)


def _list(connection: Connection, target: str | None) -> None:
    bucket, _, path = (target or "").partition("/")

    async def work(client: DynafsClient) -> list[Link]:
        links = await client.links(bucket)
        return [one for one in links if one.folder.startswith(path) or path.startswith(one.folder)]

    def render(links: list[Link]) -> None:
        for one in links:
            room = f" ({human_size(one.used_bytes)} of {human_size(one.upload_bytes)} used)" if one.upload_bytes else ""
            problem = f"; it does not work: {_SUSPENSIONS[one.suspended_by]}" if one.suspended_by else ""
            terms = f"by {key_words(one.maker, one.maker_name)}, until {local_time(one.expires_unix_ms)}"
            out.say(f"{one.id}  {one.bucket}/{one.folder}  {one.kind}{room}, {terms}{problem}")
        if not links:
            err.say("There are no links to folders. Those to single objects are not stored.")

    connection.report(work, render)


def _revoke(connection: Connection, text: str) -> None:
    link_id = text.partition("#")[0].rpartition("/")[2]  # it may be the whole link

    async def work(client: DynafsClient) -> dict[str, str]:
        await client.revoke_link(link_id)
        return {"revoked": link_id}

    connection.report(work, lambda _: out.say(f"Revoked the link {link_id}."))
