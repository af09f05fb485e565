"""Four clients that people use, each with another library for S3. `tools/dev stress clients` tests more of them."""

import asyncio
import sys
from pathlib import Path
from shutil import which

import pytest

from tests.support.missing import skip_unless_ci
from tests.support.s3.servers import SECRET
from tools.stress.clients.client import Client
from tools.stress.clients.clients import CLIENTS, RETRIES, exports_in_documentation, trust_variables
from tools.stress.clients.matrix import make_files, names_in_documentation
from tools.stress.clients.shell import Shell


@pytest.mark.parametrize("has_tls", [False, True], ids=["http", "https"])
async def test_clients_store_copy_and_read_files(start_s3, tmp_path: Path, has_tls: bool) -> None:
    """How clients sign requests and frame bodies depends on whether they use TLS."""
    rclone = which("rclone")
    if rclone is None:
        skip_unless_ci("no rclone on this machine; install Debian's package rclone")
    server = await start_s3(has_tls=has_tls)
    await server.client("dev", rights={"*": ("admin",)})
    home = tmp_path / "home"
    make_files(home)
    # Debian's rclone does not start with this variable.
    (home / "rclone").write_text(f'#!/bin/sh\nunset AWS_CA_BUNDLE\nexec {rclone} "$@"\n')
    (home / "rclone").chmod(0o700)
    environment = {
        "PATH": f"{home}:{Path(sys.executable).parent}:/usr/bin:/bin",
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "AWS_ENDPOINT_URL": server.url,
        "AWS_REGION": "us-east-1",
        "AWS_ACCESS_KEY_ID": "dev",
        "AWS_SECRET_ACCESS_KEY": SECRET,
        "RCLONE_CONFIG_DYNAFS_TYPE": "s3",
        "RCLONE_CONFIG_DYNAFS_PROVIDER": "Other",
        "RCLONE_CONFIG_DYNAFS_ENV_AUTH": "true",
        "RCLONE_CONFIG_DYNAFS_ENDPOINT": server.url,
    }
    if has_tls:
        environment |= dict.fromkeys(("AWS_CA_BUNDLE", "SSL_CERT_FILE", "RCLONE_CA_CERT"), str(server.authority))
    for name in ("s3cmd", "minio-py", "obstore", "rclone"):
        await asyncio.to_thread(_endure(CLIENTS[name]), Shell(name, home, environment))


def test_documentation_fits_the_clients() -> None:
    """Tests of clients take their variables, and the names that a client refuses, from the documentation."""
    heading, line, *names = names_in_documentation()
    assert (heading, line) == ("client", "---")
    assert {*names} <= {*CLIENTS}
    assert {
        "SSL_CERT_FILE",
        "CURL_CA_BUNDLE",
        "RCLONE_CA_CERT",
        "NODE_EXTRA_CA_CERTS",
        "DYNAFS_CA",
    } <= trust_variables()
    assert exports_in_documentation(RETRIES, {})["AWS_RETRY_MODE"] == "standard"


def _endure(client: Client):
    assert client.endure is not None
    return client.endure
