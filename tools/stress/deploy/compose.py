"""The Compose files, without a Docker engine."""

import json
import secrets
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tools.stress.deploy.processes import CONFIGS, DYNAFS, curl, run, start, stop, wait_until

#: Where the containers have the folder of the master keys.
KEYS = "/run/keys"


def _services(file: str, variables: Mapping[str, str]) -> dict[str, Any]:
    command = ("docker-compose", "-f", CONFIGS / file, "--profile", "more", "config", "--format", "json")
    services: dict[str, Any] = json.loads(run(*command, env=variables, is_silent=True))["services"]
    return services


def _start(service: Any, work: Path) -> tuple[subprocess.Popen[bytes], dict[str, str]]:
    """Run the one-node service as a process; return it and its variables."""
    mounts = {volume["target"]: volume["source"] for volume in service["volumes"]}
    assert mounts[service["environment"]["DYNAFS_DATA"]] == "data"
    environment = {name: value.replace(KEYS, mounts[KEYS]) for name, value in service["environment"].items()}
    environment["DYNAFS_DATA"] = str(work / "data")
    node = start("node", *DYNAFS, *service["command"], env=environment)
    wait_until("the node is ready", lambda: curl("http://127.0.0.1:8080/readyz"))
    return node, environment


def _check_rotation(work: Path) -> None:
    """Follow the documented steps with the one-node service. All services of the other file get the same keys."""
    for name in ("first.key", "second.key"):
        (work / name).touch(0o600)
        (work / name).write_text(secrets.token_hex(32))
    (work / "file").write_text("contents")
    turn_on = ("encryption", "on", "--all", "--saved-key", "first.key")
    for present, previous, commands in (
        ("first.key", "", [turn_on, ("put", "file", "first/file")]),
        ("second.key", f"{KEYS}/first.key", [("encryption", "rotate", "--saved-key", "second.key")]),
        ("second.key", "", []),
    ):
        files = {"DYNAFS_MASTER_KEY_FILE": f"{KEYS}/{present}", "DYNAFS_MASTER_KEY_PREVIOUS_FILE": previous}
        variables = {"DYNAFS_KEYS": str(work), **files}
        for service in _services("compose.yaml", variables).values():
            assert files.items() <= service["environment"].items()
            assert (str(work), KEYS) in [(volume.get("source"), volume["target"]) for volume in service["volumes"]]
        node, environment = _start(_services("compose.one-node.yaml", variables)["dynafs"], work)
        for command in commands:
            run(*DYNAFS, *command, env=environment)
        assert "SSE-S3" in run(*DYNAFS, "stat", "first/file", env=environment)
        assert run(*DYNAFS, "get", "first/file", "-", env=environment) == "contents"
        stop(node)
    print("the master key is rotated")


def check(work: Path) -> None:
    """Resolve both files, then run the one-node service as a process, without and with master keys."""
    _services("compose.yaml", {})
    service = _services("compose.one-node.yaml", {"DYNAFS_BUCKETS": "first"})["dynafs"]
    node, environment = _start(service, work)
    # Docker forwards published ports to another address than 127.0.0.1.
    api, s3 = (f"http://127.0.0.2:{port['target']}" for port in service["ports"])
    printed = run(*DYNAFS, "credentials", env=environment)
    exports = dict(word.split("=", 1) for word in printed.split() if "=" in word)
    token = f"{exports['AWS_ACCESS_KEY_ID']}.{exports['AWS_SECRET_ACCESS_KEY']}"
    wait_until("the printed key lists the first bucket", lambda: curl(f"{api}/v1/files/first", token=token))
    assert "AccessDenied" in curl(f"{s3}/first", "--no-fail-with-body")
    stop(node)
    _check_rotation(work)
