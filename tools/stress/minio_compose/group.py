"""Single containers on a network of their own, for checks that start and stop them in a certain order."""

import sys
import time
from collections.abc import Callable
from typing import Self

from tools.stress.minio_compose.engine import Engine

WAIT_S = 120
ROOT_KEY = {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": "root-password"}
FINGERPRINT = (
    "find . -mindepth 1 -name .dynafs -prune -o -printf '%p %m %u %T@\\n' | sort; "
    "find . -name .dynafs -prune -o -type f -exec sha256sum {} + | sort"
)


class Group:
    """Containers that reach one another by their host names, and nothing else. folder: for their volumes.

    As a context manager, it removes them at the end, and prints their logs after a failure.
    """

    def __init__(self, engine: Engine, name: str) -> None:
        self.engine, self.name, self.folder = engine, name, engine.work / name
        self._network = engine.name(name)
        self._containers: list[str] = []

    def __enter__(self) -> Self:
        self.folder.mkdir()
        self.engine.run("docker", "network", "create", "--internal", self._network)
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        for container in self._containers:
            if failure:
                print(f"a log of {self.name}:\n{self.log(container)[-2000:]}", flush=True)
            self.engine.attempt("docker", "rm", "--force", "--volumes", container)
        self.engine.attempt("docker", "network", "rm", self._network)

    def start(self, host: str, image: str, *command: str, options: tuple[str, ...] = (), **variables: str) -> str:
        """Start a container, and return its id."""
        names = ("--network", self._network, "--network-alias", host, "--hostname", host.partition(".")[0])
        settings = (f"--env={name}={value}" for name, value in variables.items())
        container = self.engine.run("docker", "create", *names, *settings, *options, image, *command)
        self._containers.append(container)
        self.engine.run("docker", "start", container)
        return container

    def start_script(self, image: str, script: str, *, options: tuple[str, ...] = (), **variables: str) -> str:
        """Start a shell script, which ends at its first failure."""
        options = (*options, "--entrypoint=sh", "--no-healthcheck", "--workdir=/tmp")
        return self.start("script", image, "-eo", "pipefail", "-c", script, options=options, **variables)

    def run_script(self, image: str, script: str, *, options: tuple[str, ...] = (), **variables: str) -> str:
        """Return the output of a shell script; exit if it fails."""
        return self.output(self.start_script(image, script, options=options, **variables))

    def output(self, container: str) -> str:
        """Wait until a container has ended, and return its log; exit if it has failed."""
        if (code := self.engine.run("docker", "wait", container)) != "0":
            sys.exit(f"FAILED: a container of {self.name} exits with {code}:\n{self.log(container)[-1500:]}")
        return self.log(container)

    def log(self, container: str) -> str:
        """Return what a container has printed so far."""
        done = self.engine.attempt("docker", "logs", container)
        return done.stdout + done.stderr

    def stop(self, container: str) -> None:
        """Stop a container, which must end by itself."""
        self.engine.run("docker", "stop", "-t", "60", container)
        self.output(container)

    def wait_until(self, what: str, is_so: Callable[[], object]) -> None:
        """Exit unless something holds in time."""
        deadline_s = time.monotonic() + WAIT_S
        while not is_so():
            if time.monotonic() > deadline_s:
                sys.exit(f"FAILED: {self.name}: {what}")
            time.sleep(0.5)

    def wait_until_healthy(self, container: str) -> None:
        """Exit unless the container's health check passes in time."""

        def is_healthy() -> bool:
            state = self.engine.state(container)
            if not state["Running"]:
                sys.exit(f"FAILED: a server of {self.name} exits with {state['ExitCode']}")
            return bool(state["Health"]["Status"] == "healthy")

        self.wait_until("the server becomes healthy", is_healthy)


def health_check(command: str) -> tuple[str, ...]:
    """Return the options that give a container this health check."""
    return ("--health-cmd", command, "--health-interval=1s", "--health-retries=120")


PROBE = health_check("curl -f http://localhost:9000/minio/health/cluster")
