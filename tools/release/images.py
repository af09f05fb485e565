"""Builds the images for this machine's architecture, and tests them. Uses the daemon that `docker` talks to."""

import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

from tools.release import trial
from tools.release.artifacts import TARGETS, Artifacts, begin_test, image_tag, own_architecture, record_test
from tools.release.commands import ROOT, ReleaseError, git, output, run


class Usage(NamedTuple):
    """How users run an image. key_variables: for the first key's id and secret. probe: must pass in the container."""

    s3_port: int
    key_variables: tuple[str, str]
    arguments: tuple[str, ...] = ()
    probe: tuple[str, ...] = ()


USAGES = {
    "": Usage(8480, ("DYNAFS_ACCESS_KEY_ID", "DYNAFS_SECRET_ACCESS_KEY"), arguments=("serve", "--plain-http")),
    "minio": Usage(9000, ("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"), probe=("mc", "ready", "local")),
}


def build(artifacts: Artifacts) -> None:
    """Build each target of the Dockerfile into an archive."""
    architecture = own_architecture()
    labels = {"version": artifacts.version, "revision": git(ROOT, "rev-parse", "HEAD")}
    options = [f"--label=org.opencontainers.image.{label}={value}" for label, value in labels.items()]
    artifacts.folder.mkdir(parents=True, exist_ok=True)
    for target in TARGETS:
        name = _local_name(artifacts, target, architecture)
        # With attestations, a build yields a list of manifests, which cannot become part of another list.
        builder = ("env", "BUILDX_NO_DEFAULT_ATTESTATIONS=1", "docker", "build")
        run(*builder, *options, *([f"--target={target}"] if target else []), f"--tag={name}", ".")
        run("docker", "save", "--output", artifacts.image(target, architecture), name)


def load(artifacts: Artifacts, target: str, architecture: str) -> str:
    """Load an archive into the daemon; return the name of its image."""
    archive, name = artifacts.image(target, architecture), _local_name(artifacts, target, architecture)
    # Else the name could still be that of an earlier build.
    if f"Loaded image: {name}" not in output("docker", "load", "--input", archive).splitlines():
        raise ReleaseError(f"{archive.name} does not hold {name}")
    if (found := output("docker", "image", "inspect", "--format={{.Architecture}}", name)) != architecture:
        raise ReleaseError(f"{archive.name} holds an image for {found}")
    return name


def test(artifacts: Artifacts) -> None:
    """Try a container of each archive."""
    architecture = own_architecture()
    for target in TARGETS:
        archive, usage = artifacts.image(target, architecture), USAGES[target]
        begin_test(archive, architecture)
        name = load(artifacts, target, architecture)
        trial.require_version(
            output("docker", "run", "--rm", "--entrypoint=dynafs", name, "--version"), artifacts.version
        )
        volume = output("docker", "volume", "create")
        try:
            trial.store_and_read(partial(_running_container, name, usage, volume))
        finally:
            output("docker", "volume", "rm", volume)
        record_test(archive, architecture)


def _local_name(artifacts: Artifacts, target: str, architecture: str) -> str:
    return f"dynafs-release:{image_tag(artifacts.version, target, architecture)}"


@contextmanager
def _running_container(name: str, usage: Usage, volume: str) -> Iterator[str]:
    key = [f"--env={one}={value}" for one, value in zip(usage.key_variables, (trial.KEY_ID, trial.SECRET), strict=True)]
    options = [*key, f"--volume={volume}:/data", f"--publish=127.0.0.1::{usage.s3_port}"]
    container = output("docker", "create", *options, name, *usage.arguments)
    try:
        output("docker", "start", container)
        _wait_until_healthy(container)
        yield f"http://{output('docker', 'port', container, f'{usage.s3_port}/tcp')}"
        if usage.probe:
            run("docker", "exec", container, *usage.probe)
        _stop(container)
    except Exception:
        subprocess.run(["docker", "logs", "--tail=50", container], check=False)
        raise
    finally:
        output("docker", "rm", "--force", "--volumes", container)


def _wait_until_healthy(container: str) -> None:
    template = "--format={{.State.Status}} {{with .State.Health}}{{.Status}}{{end}}"
    deadline_s = time.monotonic() + trial.START_TIMEOUT_S
    while (state := output("docker", "inspect", template, container)) != "running healthy":
        if state != "running starting" or time.monotonic() > deadline_s:
            raise ReleaseError(f"the container has not become healthy; its state is {state!r}")
        time.sleep(0.2)


def _stop(container: str) -> None:
    output("docker", "stop", "-t", "60", container)
    if (code := output("docker", "inspect", "--format={{.State.ExitCode}}", container)) != "0":
        raise ReleaseError(f"docker stop has ended the container with exit code {code}")
