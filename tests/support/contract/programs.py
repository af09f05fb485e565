"""The command, fsspec and rclone as clients of a deployment."""

import asyncio
import json
import subprocess
from pathlib import Path
from shutil import which

from dynafs.filesystem import DynafsFileSystem
from tests.support.cli.in_process import dynafs
from tests.support.contract.deployment import Deployment, User
from tests.support.missing import skip_unless_ci


async def command(deployment: Deployment, *arguments: object, user: User | None = None):
    """Run `dynafs`, which has to succeed; return its JSON."""
    token = (user or deployment.admin).token
    code, output, errors = await dynafs("--json", "--token", token, *arguments, url=deployment.url)
    assert code == 0, output + errors
    return json.loads(output)


def filesystem(deployment: Deployment) -> DynafsFileSystem:
    """Return the fsspec file system. Its calls block, so they need a thread."""
    return DynafsFileSystem(url=deployment.url, token=deployment.admin.token)


async def rclone(*arguments: object, **remotes: Deployment) -> str:
    """Run rclone, which has to succeed at its first attempt; return its log."""
    program = which("rclone")
    if program is None:
        skip_unless_ci("no rclone on this machine; install Debian's package rclone")
    environment = {"RCLONE_CONFIG": "/dev/null", "RCLONE_RETRIES": "1", "AWS_EC2_METADATA_DISABLED": "true"}
    for name, remote in remotes.items():
        settings = {
            "type": "s3",
            "provider": "Other",
            "endpoint": remote.s3_url,
            "access_key_id": remote.admin.key_id,
            "secret_access_key": remote.admin.secret,
        }
        environment |= {f"rclone_config_{name}_{key}".upper(): value for key, value in settings.items()}
    done = await asyncio.to_thread(
        subprocess.run, [program, *map(str, arguments)], env=environment, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
    return done.stderr


def contents(folder: Path) -> dict[str, bytes]:
    """Return {relative path: bytes} of all files below a folder."""
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}
