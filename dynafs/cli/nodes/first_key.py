"""Whether the first key, which a node's directory keeps for `dynafs credentials`, still works."""

import asyncio
from http import HTTPStatus

from dynafs.cli.terminal import err
from dynafs.client import DynafsClient
from dynafs.config.endpoint import Endpoint
from dynafs.core.access import Credential
from dynafs.errors import DynafsError, ServerRefused
from dynafs.launch.managed import PROVISIONED_FILE, ManagedDirectory

TIMEOUT_S = 3.0


def warn_if_refused(managed: ManagedDirectory, endpoint: Endpoint, key: Credential) -> None:
    """Print a warning if the node refuses the key. A node that does not answer tells nothing about it."""

    async def present() -> None:
        token = f"{key.key_id}.{key.secret}"
        async with DynafsClient(endpoint.url, token, ca=endpoint.ca, is_ring_aware=False) as client:
            await asyncio.wait_for(client.session(), TIMEOUT_S)

    try:
        # A node that has just started may not have created it yet.
        if f"key {key.key_id}" in (managed.read_json(PROVISIONED_FILE, list[str]) or ()):
            asyncio.run(present())
    except (DynafsError, OSError) as error:
        if isinstance(error, ServerRefused) and error.status == HTTPStatus.UNAUTHORIZED:
            err.warn(
                f"the key {key.key_id} no longer works with this AWS_SECRET_ACCESS_KEY: it was revoked, replaced or "
                "has expired. DYNAFS_TOKEN is not affected; for S3, make a key with: dynafs key create"
            )
