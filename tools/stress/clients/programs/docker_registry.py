"""The container registry of Docker, with its layers in a bucket: an image is pushed, in pieces, and pulled."""

import hashlib
import json
import os
import ssl
import time
import urllib.error
import urllib.request
from collections.abc import Mapping
from http.client import HTTPMessage
from typing import NamedTuple

from tests.support.ports import free_port
from tools.stress.clients.client import Client
from tools.stress.clients.shell import ClientFailed, Shell, blocks

MANIFEST_TYPE = "application/vnd.oci.image.manifest.v1+json"
#: Pieces of a layer. The first is smaller than what S3 allows for a part, so the registry has to join it to the next.
PIECES_BYTES = (3_000_000, 6_000_000, 11_000_001)
START_S_MAX = 30


class Response(NamedTuple):
    """What the registry sent."""

    headers: HTTPMessage
    body: bytes


class Registry:
    """The registry's API (OCI distribution), as far as `docker push` and `docker pull` use it."""

    def __init__(self, address: str, authority: str | None) -> None:
        """authority: file of the one to trust, since the registry redirects pulls to the nodes."""
        self._url, self._trust = f"http://{address}", ssl.create_default_context(cafile=authority)

    def send(self, method: str, path: str, body: bytes | None = None, **headers: str) -> Response:
        """Send a request. path: or a URL from an earlier response. Raises ClientFailed."""
        url = path if path.startswith("http") else self._url + path
        fields = {name.replace("_", "-"): value for name, value in headers.items()}
        request = urllib.request.Request(
            url, body, {"Content-Type": "application/octet-stream", **fields}, method=method
        )
        try:
            with urllib.request.urlopen(request, timeout=60, context=self._trust) as response:
                return Response(response.headers, response.read())
        except urllib.error.HTTPError as error:
            raise ClientFailed(f"{method} {path}: {error.status} {error.read()[:1000]!r}") from None

    def wait(self) -> None:
        """Wait until the registry serves requests. Raises ClientFailed."""
        deadline = time.monotonic() + START_S_MAX
        while True:
            try:
                self.send("GET", "/v2/")
            except urllib.error.URLError:
                if time.monotonic() > deadline:
                    raise ClientFailed("the registry did not start") from None
                time.sleep(0.1)
            else:
                return

    def push_layer(self, repository: str, *pieces: bytes) -> Mapping[str, object]:
        """Upload a blob in pieces, as a push does that was cut off and goes on; return its description."""
        layer = b"".join(pieces)
        digest = f"sha256:{hashlib.sha256(layer).hexdigest()}"
        location, sent = self.send("POST", f"/v2/{repository}/blobs/uploads/", b"").headers["Location"], 0
        for piece in pieces:
            end = sent + len(piece) - 1
            answer = self.send("PATCH", location, piece, Content_Range=f"{sent}-{end}")
            status = self.send("GET", answer.headers["Location"])
            if status.headers["Range"] != f"0-{end}":
                raise ClientFailed(f"the registry has {status.headers['Range']}, not 0-{end}")
            location, sent = status.headers["Location"], end + 1
        self.send("PUT", f"{location}&digest={digest}", b"")
        return {"mediaType": "application/octet-stream", "size": len(layer), "digest": digest}

    def push(self, repository: str, tag: str, layer: Mapping[str, object], config: Mapping[str, object]) -> None:
        """Give a name to an image with one layer."""
        manifest = {"schemaVersion": 2, "mediaType": MANIFEST_TYPE, "config": config, "layers": [layer]}
        self.send("PUT", f"/v2/{repository}/manifests/{tag}", json.dumps(manifest).encode(), Content_Type=MANIFEST_TYPE)

    def pull(self, repository: str, tag: str) -> bytes:
        """Return the layer of an image."""
        manifest = json.loads(self.send("GET", f"/v2/{repository}/manifests/{tag}", Accept=MANIFEST_TYPE).body)
        return self.send("GET", f"/v2/{repository}/blobs/{manifest['layers'][0]['digest']}").body


def test(shell: Shell) -> None:
    """Push and pull an image, and again after the registry was restarted."""
    shell.run_page("docker-registry")
    address = f"127.0.0.1:{free_port()}"
    # Its S3 library ends the registry if this is set; SSL_CERT_FILE does the same.
    environment = {name: value for name, value in shell.environment.items() if name != "AWS_CA_BUNDLE"}
    serving = Shell(shell.name, shell.work, {**environment, "REGISTRY_HTTP_ADDR": address})
    pieces = [os.urandom(size) for size in PIECES_BYTES]
    for is_new in (True, False):
        with serving.background(*blocks("docker-registry", "bash")[0].split()):
            registry = Registry(address, shell.environment.get("AWS_CA_BUNDLE"))
            registry.wait()
            if is_new:
                layer, config = registry.push_layer("photos", *pieces), registry.push_layer("photos", b"{}")
                registry.push("photos", "latest", layer, config)
            if registry.pull("photos", "latest") != b"".join(pieces):
                raise ClientFailed("the layer that was pulled is not the one that was pushed")


CLIENTS = (Client("docker-registry", test, is_patient=False, programs={"docker-registry": "docker-registry"}),)
