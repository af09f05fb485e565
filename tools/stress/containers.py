#!/usr/bin/env python3
"""Build the unmodified Dockerfile and run the compose cluster, with TLS and secrets in files: PUT, GET, what containers
may not do, kill -9 of a container's process, `docker stop`, two more containers that join, and come back at each
other's address. Then build the target minio, and run Compose files that were written for MinIO on it and on the real
MinIO, the recipe that copies an old volume, small inputs of deployments, and the switch from a running MinIO
(minio_compose).

    tools/dev stress containers [--keep] [--local-base]
    tools/dev stress containers --only minio           or `cluster`, or some checks of minio: --only tls move
    tools/dev stress containers --only inputs switch   or `files`: a group of those checks
    tools/dev stress containers --only ordinary        only what the ordinary image contains
    tools/dev stress containers --minio-image IMAGE    the checks of minio on an image that your own daemon has

Needs root on Debian. Runs a private docker daemon, with its own data and in its own namespaces: the host's firewall,
forwarding and any other daemon stay as they are. If the image registry cannot be reached, a base image made from Debian
packages and conda-forge's Python replaces the original (mkbase.sh, which needs micromamba). --local-base does not ask
a registry. MinIO and mc are installed from conda-forge, also with micromamba.

--minio-image needs neither root nor Debian, but Docker with Compose, and openssl. It publishes no port, and removes
what it makes.
"""

import argparse
import hashlib
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Sequence
from ipaddress import IPv4Address
from pathlib import Path

from tools.stress.minio_compose.checks import CHECKS, SELECTIONS, agpl_files, check_image
from tools.stress.minio_compose.engine import real_programs
from tools.stress.private_network import RUN, run_in_private_network
from tools.stress.progress import check, print_step

ROOT = Path(__file__).resolve().parents[2]
WORK = Path(os.environ.get("DYNAFS_CONTAINER_WORK", ROOT / ".dynafs" / "containers"))
PACKAGES = {
    "dockerd": "docker.io",
    "docker-compose": "docker-compose",
    "mmdebstrap": "mmdebstrap",
    "iptables": "iptables",
    "slirp4netns": "slirp4netns",
}
[BASE] = re.findall(r"^ARG BASE=(\S+)", (ROOT / "Dockerfile").read_text(), re.MULTILINE)
CLONE = WORK / "clone"
SECRETS = CLONE / "configs/secrets"
PROJECT = "dynafs-test"
NODES = {"n1": 8081, "n2": 8082, "n3": 8083}
PARTS = ("cluster", "minio")
MINIO_IMAGE = "dynafs-minio"
#: apt replaces its own records, and may upgrade a library of the base.
DEAD_MB_MAX = 20


class Docker:
    """A private daemon and its clients."""

    def __init__(self) -> None:
        self.environment = {
            **os.environ,
            "DOCKER_HOST": f"unix://{RUN}/docker.sock",
            "DOCKER_BUILDKIT": "1",
            "COMPOSE_DOCKER_CLI_BUILD": "1",
            "DYNAFS_SECRETS": str(SECRETS),
            "PATH": f"/usr/bin:{os.environ['PATH']}",
        }
        self.daemon: subprocess.Popen | None = None

    def run(self, *command: str, ok: bool = True) -> str:
        done = subprocess.run(command, env=self.environment, cwd=ROOT, capture_output=True, text=True, check=False)
        if ok and done.returncode:
            raise SystemExit(f"{' '.join(command)} failed:\n{done.stdout[-3000:]}\n{done.stderr[-3000:]}")
        return done.stdout

    def compose(self, *command: str, ok: bool = True) -> str:
        return self.run("docker-compose", "-p", PROJECT, "-f", str(CLONE / "configs/compose.yaml"), *command, ok=ok)

    def start(self) -> None:
        log = (WORK / "dockerd.log").open("wb")
        # Sockets and process ids go with the namespaces, so a killed run leaves no stale ones.
        command = ["dockerd", "--data-root", WORK / "data", "--exec-root", RUN / "exec", "-p", RUN / "dockerd.pid"]
        command += ["-H", self.environment["DOCKER_HOST"]]
        self.daemon = subprocess.Popen(
            command, stdout=log, stderr=log, stdin=subprocess.DEVNULL, start_new_session=True
        )
        for _ in range(150):
            if (
                subprocess.run(["docker", "info"], env=self.environment, capture_output=True, check=False).returncode
                == 0
            ):
                return
            time.sleep(0.2)
        raise SystemExit(f"dockerd did not start; see {WORK}/dockerd.log")

    def stop(self) -> None:
        if self.daemon is not None:
            self.daemon.terminate()
            self.daemon.wait(timeout=60)

    def pid(self, node: str) -> int:
        container = self.compose("ps", "-q", node).strip()
        return int(self.run("docker", "inspect", "-f", "{{.State.Pid}}", container))

    def restarts(self, node: str) -> int:
        container = self.compose("ps", "-q", node).strip()
        return int(self.run("docker", "inspect", "-f", "{{.RestartCount}}", container))


def check_requirements() -> None:
    if os.geteuid():
        sys.exit("tools/dev stress containers must run as root: it starts its own docker daemon")
    missing = [package for command, package in PACKAGES.items() if shutil.which(command) is None]
    if missing:
        # Left to the user: installing Docker starts the system's daemon, which changes the firewall.
        sys.exit(f"first run: apt-get install --no-install-recommends {' '.join(missing)}")


def import_base(docker: Docker, *, is_local: bool) -> None:
    """Get the Dockerfile's base image: from the registry unless is_local, else a stand-in."""
    if docker.run("docker", "images", "-q", BASE).strip():
        return
    if (
        not is_local
        and subprocess.run(
            ["docker", "pull", "-q", BASE], env=docker.environment, capture_output=True, check=False
        ).returncode
        == 0
    ):
        print_step("base image pulled")
        return
    tar = WORK / "base.tar"
    docker.run(str(ROOT / "tools/stress/mkbase.sh"), BASE, str(tar))
    path = "PATH=/usr/local/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
    docker.run(
        "docker", "import", "-c", f"ENV {path}", "-c", "ENV LANG=C.UTF-8", "-c", 'CMD ["python3"]', str(tar), BASE
    )
    tar.unlink()
    print_step(f"made a stand-in for {BASE}")


def request(method: str, node: str, path: str, data: bytes | None = None) -> tuple[int, bytes]:
    url = f"https://127.0.0.1:{NODES[node]}{path}"
    headers = {"Authorization": f"Bearer {(SECRETS / 'http-token').read_text().strip()}"}
    asked = urllib.request.Request(url, data=data, method=method, headers=headers)
    trust = ssl.create_default_context(cafile=SECRETS / "tls.pem")
    try:
        with urllib.request.urlopen(asked, timeout=10, context=trust) as answer:
            return answer.status, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()
    except OSError as error:
        return 0, str(error).encode()


def wait_ready(docker: Docker, *nodes: str) -> None:
    deadline = time.monotonic() + 60
    for node in nodes:
        while request("GET", node, "/readyz")[0] != 200:
            if time.monotonic() > deadline:
                raise SystemExit(f"{node} is not ready:\n{docker.compose('logs', '--tail', '20', node)}")
            time.sleep(0.2)


def wait_healthy(docker: Docker) -> None:
    deadline = time.monotonic() + 60
    while docker.run("docker", "ps", "--format", "{{.Status}}").count("(healthy)") < len(NODES):
        if time.monotonic() > deadline:
            raise SystemExit("the containers' health checks do not pass")
        time.sleep(0.5)


def exercise(docker: Docker) -> None:
    wait_ready(docker, *NODES)
    wait_healthy(docker)
    python = docker.compose("exec", "-T", "n1", "python", "--version").strip()
    print_step(f"ok: three containers ready and healthy, on {python}")
    files = {f"f{i}": os.urandom(size) for i, size in enumerate((0, 1, 70_000, 5 << 20, 40 << 20))}
    for i, (name, contents) in enumerate(files.items()):
        status, reply = request("PUT", f"n{i % 3 + 1}", f"/v1/files/demo/{name}", contents)
        check(f"PUT {name}, {len(contents)} bytes", status == 201)
    for node in NODES:
        same = all(request("GET", node, f"/v1/files/demo/{n}") == (200, c) for n, c in files.items())
        check(f"GET of every file through {node}", same)
    status, _ = request("GET", "n1", "/v1/ring")
    check("requests with the token pass", status == 200)
    check_confinement(docker)
    check_mirror(docker)
    os.kill(docker.pid("n2"), signal.SIGKILL)
    print_step("killed n2's process")
    survivors = {}
    for i in range(20):
        contents = hashlib.sha256(b"%d" % i).digest() * (1 + 20_000 * (i % 2))
        status, reply = request("PUT", ("n1", "n3")[i % 2], f"/v1/files/demo/during{i}", contents)
        if status != 201:
            raise SystemExit(f"FAILED: PUT while n2 was down: {status} {reply!r}")
        survivors[f"during{i}"] = contents
    print_step("ok: 20 PUTs through the others")
    deadline = time.monotonic() + 60
    while docker.restarts("n2") < 1 and time.monotonic() < deadline:
        time.sleep(0.2)
    wait_ready(docker, *NODES)
    check("the restart policy brought n2 back", docker.restarts("n2") >= 1)
    same = all(request("GET", "n2", f"/v1/files/demo/{n}") == (200, c) for n, c in {**files, **survivors}.items())
    check("everything reads back through n2", same)
    stop_drains(docker)
    docker.compose("start", "n3")
    wait_ready(docker, *NODES)
    check(
        "a stopped container comes back with its volume",
        request("GET", "n3", "/v1/files/demo/f3")[1] == files["f3"],
    )


def command(docker: Docker, *arguments: str, ok: bool = True) -> dict:
    """Run `dynafs` in a container of the cluster; return its JSON output. ok: the exit code must be 0."""
    return json.loads(docker.compose("exec", "-T", "n1", "dynafs", *arguments, "--json", ok=ok))


def wait_for(docker: Docker, what: str, is_so: Callable[[], bool], seconds: float = 60) -> None:
    deadline = time.monotonic() + seconds
    while not is_so():
        if time.monotonic() > deadline:
            raise SystemExit(f"FAILED: {what}\n{docker.compose('logs', '--tail', '20')}")
        time.sleep(0.3)
    print_step(f"ok: {what}")


def grow(docker: Docker) -> None:
    """Add two containers; restart them at other addresses, and wait until their peers find them."""
    docker.compose("--profile", "more", "up", "-d", "--no-build", "--scale", "more=2")
    wait_for(docker, "two more wait", lambda: len(command(docker, "ring", "status")["waiting"]) == 2)
    newcomers = sorted(command(docker, "ring", "status")["waiting"])
    for name in newcomers:
        command(docker, "ring", "stage", "join", name)
    command(docker, "ring", "commit", "--yes")
    command(docker, "ring", "transfers", "--wait")
    nodes = {row["node"]: row["state"] for row in command(docker, "ring", "status")["nodes"]}
    check("five nodes are up and normal", nodes == dict.fromkeys([*NODES, *newcomers], "UN"))
    contents = os.urandom(3 << 20)
    check("PUT with five nodes", request("PUT", "n1", "/v1/files/demo/five", contents)[0] == 201)
    before = addresses(docker)
    docker.compose("--profile", "more", "stop", "more")
    # Docker assigns addresses in order of start, so the two get each other's.
    for container in sorted(before, key=before.__getitem__, reverse=True):
        docker.run("docker", "start", container)
    wait_for(docker, "all are up again", lambda: command(docker, "ring", "check", ok=False)["problems"] == [])
    check("both have another address", not before.items() & addresses(docker).items())
    check("GET with five nodes", request("GET", "n2", "/v1/files/demo/five") == (200, contents))
    check("the census is whole", command(docker, "census")["is_whole"])


def addresses(docker: Docker) -> dict[str, IPv4Address]:
    containers = docker.compose("--profile", "more", "ps", "-q", "more").split()
    template = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
    return {one: IPv4Address(docker.run("docker", "inspect", "-f", template, one).strip()) for one in containers}


def check_confinement(docker: Docker) -> None:
    """Containers have no secret in their description, no capability, and write to their volume alone."""
    container = docker.compose("ps", "-q", "n1").strip()
    described = docker.run("docker", "inspect", container)
    kept = [(SECRETS / name).read_text().strip() for name in ("cluster-secret", "http-token")]
    check("`docker inspect` shows no secret", not any(secret in described for secret in kept))
    status = Path(f"/proc/{docker.pid('n1')}/status").read_text()
    check("nodes have no capability", "CapBnd:\t0000000000000000" in status and "NoNewPrivs:\t1" in status)
    write = "import pathlib; pathlib.Path('/home/x').write_text('x')"
    done = docker.compose("exec", "-T", "n1", "python", "-c", f"try:\n {write}\nexcept OSError as e: print(e.errno)")
    check("the file system is read-only", done.strip() == "30")
    check(
        "the audit log is written",
        '"path":"/v1/files/demo/f1"'
        in docker.compose("exec", "-T", "n2", "python", "-c", "print(open('/data/audit.log').read())"),
    )


def check_mirror(docker: Docker) -> None:
    """The image can run `dynafs mirror`: it copies a bucket from one container to another."""
    key = command(docker, "key", "create", "mirror", "--id", "mirror", "--allow", "*=admin")
    settings = "endpoint_url = https://n2:8480\nca_bundle = /run/secrets/tls_certificate\naws_access_key_id = mirror"
    profile = f"[profile main]\n{settings}\naws_secret_access_key = {key['secret']}\n"
    script = (
        'printf %s "$0" > /tmp/aws && HOME=/tmp AWS_CONFIG_FILE=/tmp/aws dynafs mirror main:demo main:copy --verify'
    )
    docker.compose("exec", "-T", "n1", "sh", "-c", script, profile)
    copy, original = (request("GET", "n3", f"/v1/files/{bucket}/f3") for bucket in ("copy", "demo"))
    check("`dynafs mirror` in the image copies a bucket", copy[0] == 200 and copy == original)


def stop_drains(docker: Docker) -> None:
    """Stop a container: it must drain and exit by itself in time, and log that."""
    container = docker.compose("ps", "-q", "n3").strip()
    began = time.monotonic()
    docker.compose("stop", "n3")
    code = docker.run("docker", "inspect", "-f", "{{.State.ExitCode}}", container).strip()
    log = docker.compose("logs", "--no-color", "--tail", "20", "n3")
    check(f"docker stop drained n3 in {time.monotonic() - began:.1f} s", code == "0" and "node.draining" in log)
    check("it closed its data last", "node.stopped" in log.strip().rpartition("\n")[2])


def copy_configs() -> None:
    """Copy what the README's lines need, so that they make their secrets outside the checkout."""
    shutil.rmtree(CLONE, ignore_errors=True)
    shutil.copytree(ROOT / "configs", CLONE / "configs", ignore=shutil.ignore_patterns("secrets"))
    shutil.copy(ROOT / "README.md", CLONE)


def follow_readme(docker: Docker) -> None:
    """Start and use the cluster by the README's lines.

    The image is not built again, because on this daemon only a build in the host's network reaches a package index.
    """
    section = (ROOT / "README.md").read_text().partition("\n## In containers")[2].partition("\n## ")[0]
    script = "\n".join(re.findall(r"^    (.+)", section, re.MULTILINE))
    script = script.replace("docker compose", f"docker-compose -p {PROJECT}")
    script = script.replace(" --build", " --no-build")
    script = script.replace(" exec ", " exec -T ")  # there is no terminal
    output = docker.run("bash", "-exo", "pipefail", "-c", f'exec 2>&1\ncd "$0"\n{script}', str(CLONE))
    check("the README's lines store a file and read it back", "equal\n" in output)
    check("they print a key with the published S3 address", "https://127.0.0.1:8481" in output)


def check_layers(docker: Docker, image: str) -> None:
    """A file that a later layer removes still counts towards the size of an image."""

    def dead_bytes(name: str) -> int:
        size = docker.run("docker", "inspect", "-f", "{{.Size}}", name)
        command = ["docker", "run", "--rm", "--network=none", "--user=0", "--entrypoint=find", name]
        files = docker.run(*command, "/", "-xdev", "-type", "f", "-printf", "%s\n")
        return int(size) - sum(map(int, files.split()))

    dead_mb = (dead_bytes(image) - dead_bytes(BASE)) / 1e6
    check(f"the layers of {image} hold {dead_mb:.0f} MB of removed files", dead_mb < DEAD_MB_MAX)


def check_ordinary_image(docker: Docker) -> None:
    docker.run("docker", "build", "--network", "host", "-t", "dynafs:latest", str(ROOT))
    user = docker.run("docker", "inspect", "-f", "{{.Config.User}}", "dynafs:latest").strip()
    check("docker build of the unmodified Dockerfile gives the unprivileged image", user == "dynafs")
    check_layers(docker, "dynafs:latest")
    found = agpl_files(docker.run, "dynafs:latest")
    check(f"it has nothing under the AGPL {found}".strip(), not found)


def check_cluster(docker: Docker) -> None:
    copy_configs()
    # A run that was killed leaves its containers and volumes.
    docker.compose("--profile", "more", "down", "-v", "-t", "0")
    try:
        follow_readme(docker)
        exercise(docker)
        grow(docker)
    finally:
        docker.compose("--profile", "more", "down", "-v", "-t", "15")


def build_and_exercise(parts: Sequence[str], *, is_local: bool) -> None:
    docker = Docker()
    try:
        docker.start()
        print_step("private dockerd is up")
        import_base(docker, is_local=is_local)
        if "ordinary" in parts or "cluster" in parts:
            check_ordinary_image(docker)
        if "cluster" in parts:
            check_cluster(docker)
        if names := minio_checks(parts):
            docker.run("docker", "build", "--network", "host", "--target", "minio", "-t", MINIO_IMAGE, str(ROOT))
            print_step("built the target minio")
            check_layers(docker, MINIO_IMAGE)
            check_image(MINIO_IMAGE, names, docker.environment)
    finally:
        docker.stop()
    print_step("all container checks passed")


def minio_checks(parts: Sequence[str]) -> list[str]:
    chosen = {name for part in parts for name in SELECTIONS.get(part, [part])}
    return [name for name in CHECKS if name in chosen]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keep", action="store_true", help="keep the daemon's data for a faster next run")
    parser.add_argument("--local-base", action="store_true", help="make a stand-in for the base image")
    parts = ["ordinary", "cluster", *SELECTIONS, *CHECKS]
    parser.add_argument("--only", nargs="+", choices=parts, default=PARTS, metavar="PART", help=", ".join(parts))
    parser.add_argument("--minio-image", metavar="IMAGE", help="build nothing, and check this image of your own daemon")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.minio_image:
        if not (names := minio_checks(arguments.only)):
            parser.error("--minio-image cannot run the cluster")
        check_image(arguments.minio_image, names, os.environ)
        return
    if arguments.inside:
        build_and_exercise(arguments.only, is_local=arguments.local_base)
        return
    check_requirements()
    if minio_checks(arguments.only):
        real_programs()  # if they cannot be installed, say so before the builds
    WORK.mkdir(parents=True, exist_ok=True)
    try:
        sys.exit(run_in_private_network([sys.executable, "-m", "tools.stress.containers", "--inside", *sys.argv[1:]]))
    finally:
        if not arguments.keep:
            shutil.rmtree(WORK, ignore_errors=True)


if __name__ == "__main__":
    main()
