"""S3 clients of `dynafs dev`: their access key, and their settings as lines for a shell."""

import os
import ssl
from pathlib import Path

import aiohttp
import msgspec

from dynafs.api.keys import NewKey
from dynafs.launch.dev_settings import read_plan, s3_port

KEY_ID = "dev"
CREATED = 201
EXISTS = 409


async def s3_lines(data: Path, authority: Path | None, number: int = 1) -> list[str]:
    """Return lines that tell how S3 clients reach the cluster in a directory, and create their key if it is missing.

    There are no lines if the cluster has no S3 API, or if too few nodes are up to create the key.

    authority: the PEM file of the authority that signed the nodes' certificate, or None without TLS.
    number: the number of a running node.
    """
    plan = read_plan(data)
    if not plan.s3_secret:
        return []
    trust = True if authority is None else ssl.create_default_context(cafile=authority)
    scheme = "http" if authority is None else "https"
    key = NewKey(id=KEY_ID, name="dynafs dev", secret=plan.s3_secret, grants={"*": ("admin",)})
    url = f"{scheme}://127.0.0.1:{plan.port + number - 1}/v1/keys"
    token = os.environ.get("DYNAFS_HTTP_TOKEN")  # the nodes have inherited it
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    async with (
        aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=trust)) as session,
        session.post(url, data=msgspec.json.encode(key), headers=headers) as response,
    ):
        if response.status not in (CREATED, EXISTS):
            return []
    return _lines(f"{scheme}://127.0.0.1:{s3_port(number, plan.port)}", plan.s3_secret, authority)


def _lines(url: str, secret: str, authority: Path | None) -> list[str]:
    rclone = "RCLONE_CONFIG_DYNAFS"
    return [
        "for S3 clients, such as aws and boto3:",
        f"  export AWS_ENDPOINT_URL={url} AWS_REGION=us-east-1 AWS_DEFAULT_REGION=us-east-1",
        f"  export AWS_ACCESS_KEY_ID={KEY_ID} AWS_SECRET_ACCESS_KEY={secret}",
        *([] if authority is None else [f"  export AWS_CA_BUNDLE={authority.resolve()}"]),
        "for rclone, as well (then: rclone lsd dynafs:)",
        f"  export {rclone}_TYPE=s3 {rclone}_PROVIDER=Other {rclone}_ENV_AUTH=true {rclone}_ENDPOINT={url}",
    ]
