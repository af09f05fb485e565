"""The Compose files, without a Docker engine."""

import json
from pathlib import Path

from tools.deploy.processes import CONFIGS, DYNAFS, curl, run, start, stop, wait_until


def check(work: Path) -> None:
    """Resolve both files, then run the one-node service as a process."""
    run("docker-compose", "-f", CONFIGS / "compose.yaml", "config")
    command = ("docker-compose", "-f", CONFIGS / "compose.one-node.yaml", "config", "--format", "json")
    service = json.loads(run(*command, env={"DYNAFS_BUCKETS": "first"}, is_silent=True))["services"]["dynafs"]
    assert [volume["target"] for volume in service["volumes"]] == [service["environment"]["DYNAFS_DATA"]]
    environment = service["environment"] | {"DYNAFS_DATA": str(work / "data")}
    node = start("node", *DYNAFS, *service["command"], env=environment)
    # Docker forwards published ports to another address than 127.0.0.1.
    api, s3 = (f"http://127.0.0.2:{port['target']}" for port in service["ports"])
    wait_until("the node is ready", lambda: curl(f"{api}/readyz"))
    printed = run(*DYNAFS, "credentials", env=environment)
    exports = dict(word.split("=", 1) for word in printed.split() if "=" in word)
    token = f"{exports['AWS_ACCESS_KEY_ID']}.{exports['AWS_SECRET_ACCESS_KEY']}"
    wait_until("the printed key lists the first bucket", lambda: curl(f"{api}/v1/files/first", token=token))
    assert "AccessDenied" in curl(f"{s3}/first", "--no-fail-with-body")
    stop(node)
