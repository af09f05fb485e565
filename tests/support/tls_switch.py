"""The option `--tls` of tests, stress suites and benchmarks.

On loopback, nodes use neither TLS nor encryption between peers, and so move bytes by other code than between machines.
With the option, every `LocalCluster` and `ProcessCluster` of this process uses both, and HTTP clients trust them.
"""

import atexit
import os
import shutil
import socket
import ssl
import tempfile
from pathlib import Path

import aiohttp.connector

from dynafs.launch.dev_certificate import CertificateFiles, prepare_certificate

TLS_HELP = "nodes use TLS and encrypt their peer traffic, as between machines"


class TlsSwitch:
    """Off at first."""

    def __init__(self) -> None:
        self.files: CertificateFiles | None = None
        #: for clients that make their own connections
        self.context: ssl.SSLContext | None = None

    def set(self, *, is_on: bool) -> None:
        """Apply the option, before the first cluster is made."""
        if not is_on:
            return
        folder = Path(tempfile.mkdtemp(prefix="dynafs-tls-"))
        atexit.register(shutil.rmtree, folder, ignore_errors=True)
        self.files = prepare_certificate(folder)
        self.context = ssl.create_default_context(cafile=self.files.authority)
        os.environ["SSL_CERT_FILE"] = str(self.files.authority)
        # aiohttp has read that variable when it was imported.
        aiohttp.connector._SSL_CONTEXT_VERIFIED.load_verify_locations(self.files.authority)

    @property
    def scheme(self) -> str:
        return "https" if self.files else "http"

    @property
    def authority(self) -> Path | None:
        return self.files.authority if self.files else None

    def settings(self) -> dict[str, dict[str, str]]:
        """Return {section: {field: value}} for every node."""
        if self.files is None:
            return {}
        http = {"tls_certificate": str(self.files.certificate), "tls_key": str(self.files.key)}
        return {"http": http, "peers": {"seal": "always"}}

    def arguments(self) -> list[str]:
        """Return the same for `dynafs serve`."""
        sections = self.settings().items()
        return [f"--set={section}.{name}={value}" for section, values in sections for name, value in values.items()]

    def wrap(self, connection: socket.socket) -> socket.socket:
        """Return the socket to use in place of one that is connected to a node."""
        return self.context.wrap_socket(connection, server_hostname="localhost") if self.context else connection


TLS = TlsSwitch()
