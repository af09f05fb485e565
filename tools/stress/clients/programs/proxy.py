"""nginx in front of all nodes, with the settings of the documentation, and a client that does not wait for nodes."""

from collections.abc import Iterator
from contextlib import contextmanager
from urllib.parse import urlsplit

from tests.support.ports import free_port
from tests.support.reverse_proxies import NGINX_MAIN, printed
from tools.stress.clients.client import Client
from tools.stress.clients.programs.libraries import MINIO_PY
from tools.stress.clients.shell import Shell


@contextmanager
def proxied(shell: Shell) -> Iterator[Shell]:
    """Start nginx for the cluster; yield a shell whose clients use it."""
    own, first = free_port(), urlsplit(shell.environment["AWS_ENDPOINT_URL"])
    assert first.port is not None
    # These clients use no console.
    site = printed("nginx", [own, *range(first.port, first.port + 3)], [free_port() for _ in range(4)])
    folder = shell.work / "nginx"
    folder.mkdir(exist_ok=True)
    (folder / "nginx.conf").write_text(NGINX_MAIN)
    (folder / "site.conf").write_text(site.replace("http://", f"{first.scheme}://"))
    with shell.background("nginx", "-p", str(folder), "-c", "nginx.conf"):
        shell(
            "curl", "--silent", "--retry", "20", "--retry-connrefused", "--retry-delay", "1", f"http://127.0.0.1:{own}"
        )
        yield shell.renamed(shell.name, {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{own}"})


def test(shell: Shell) -> None:
    """All files and names, through the proxy."""
    with proxied(shell) as client:
        MINIO_PY.test(client)


def endure(shell: Shell) -> None:
    """The library gives up soon, so a node that is away must not matter."""
    with proxied(shell) as client:
        MINIO_PY.endure(client)


CLIENTS = (Client("nginx", test, endure, pypi=("minio>=7.2,<8",), programs={"nginx": "nginx"}),)
