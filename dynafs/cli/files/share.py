"""`dynafs share`: a presigned URL for one file."""

from typing import Annotated

import typer
from msgspec.structs import replace

from dynafs.api.keys import SignedUrl, UrlToSign
from dynafs.cli.arguments import parse_duration_s
from dynafs.cli.connection import Connection, connected
from dynafs.cli.history.options import VersionIdOption
from dynafs.cli.options import link_base
from dynafs.cli.output import EXIT_USAGE, fail, split_target
from dynafs.cli.targets import FileArgument
from dynafs.cli.terminal import err, out
from dynafs.client import DynafsClient
from dynafs.core.access.signed_url import LIFETIME_S_MAX
from dynafs.errors import NotFound, ServerRefused


@connected
def share(
    connection: Connection,
    context: typer.Context,
    target: FileArgument,
    expires: Annotated[
        str, typer.Option("--expires", metavar="DURATION", help="How long the link works: 15m, 12h, up to 7d.")
    ] = "1h",
    put: Annotated[bool, typer.Option("--put", help="Let the link store the object instead of reading it.")] = False,
    *,
    version_id: VersionIdOption = None,
) -> None:
    """Print a link with which anyone can download one object, or upload it.

    The link ends with its time, and with the key that it was made with.
    """
    bucket, path = split_target(target)
    lasts_s = parse_duration_s(expires)
    if lasts_s > LIFETIME_S_MAX:
        fail(f"--expires {expires}: a link works for at most {LIFETIME_S_MAX // 86400}d", EXIT_USAGE)
    wanted = UrlToSign(bucket=bucket, path=path, method="PUT" if put else "GET", lasts_s=lasts_s)
    if version_id is not None:
        wanted = replace(wanted, version_id=version_id)

    async def work(client: DynafsClient) -> SignedUrl:
        signed = await client.sign_url(wanted)
        if version_id is not None:
            await client.describe(bucket, path, version_id=version_id)
        elif not put and not await _exists(client, bucket, path):
            err.warn(f"there is no object {target} yet; the link works as soon as there is one")
        return SignedUrl(link_base(context, client.url) + signed.url, signed.expires_unix_ms)

    connection.report(work, lambda found: out.say(found.url))


async def _exists(client: DynafsClient, bucket: str, path: str) -> bool:
    try:
        await client.stat(bucket, path)
    except ServerRefused as error:
        if error.remote_code != NotFound.code:
            raise
        return False
    return True
