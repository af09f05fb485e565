"""The Helm chart, without a Kubernetes cluster."""

import importlib
import re
import secrets
import shutil
import sys
from pathlib import Path
from typing import Any

from tools.deploy.pods import Container, Network, Pod
from tools.deploy.processes import CONFIGS, CommandFailed, run, stop, wait_until

CHART = CONFIGS / "helm/dynafs"
#: The folder in which kubernetes-validate and its YAML parser are installed.
LIBRARIES = "libraries"
REQUIRED = "image.repository=dynafs,existingSecret=secrets,tls.existingSecret=tls"
SINGLE = (
    "replicas=1,founding.members=1,founding.copies=1,tls.existingSecret=,plainHttp=true,antiAffinity.required=false,"
    "settings.s3.domains={s3.example.com},settings.storage.cache_size_bytes=67108864,persistence.storageClass=local"
)
#: {values: part of the error}
REFUSED = {
    "image.repository=": "no image is published",
    "existingSecret=": "set existingSecret",
    "tls.existingSecret=": "set either",
    "plainHttp=true": "set either",
    "replicas=2": "at least founding.members",
    "founding.copies=4": "must not exceed",
    "settings.cluster.n=1": "the chart sets it",
    "encryption.previousMasterKey=old": "set encryption.existingSecret",
    "encryption.existingSecret=keys,encryption.previousMasterKey=master-key": "the same as",
    "encryption.existingSecret=keys,encryption.masterKey=../a": "masterKey",
    "replicaCount=5": "replicaCount",
}


def _render(release: str, values: str) -> dict[str, Any]:
    """Lint, render and validate the chart; return {kind: its last manifest}."""
    options = ("--namespace", "storage", "--set", REQUIRED, "--set", values)
    manifests = list(importlib.import_module("yaml").safe_load_all(run("helm", "template", release, CHART, *options)))
    run("helm", "lint", "--strict", CHART, *options)
    schemas = importlib.import_module("kubernetes_validate.utils")
    kinds = {one["kind"]: one for one in manifests}
    labels = {
        kind: one["spec"]["template"]["metadata"]["labels"] for kind, one in kinds.items() if "template" in one["spec"]
    }
    for manifest in manifests:
        schemas.validate(manifest, schemas.latest_version(), strict=True)
        if manifest["kind"] != "Job":
            selector = manifest["spec"]["selector"]
            wanted = selector.get("matchLabels", selector).items()
            assert [kind for kind, held in labels.items() if wanted <= held.items()] == ["StatefulSet"]
    return kinds


def _service_policy(values: str) -> str | None:
    manifests = run("helm", "template", "dynafs", CHART, "--set", f"{REQUIRED},{values}")
    found = re.search(r"externalTrafficPolicy: (\w+)", manifests)
    return found[1] if found else None


def _refusal(values: str) -> str:
    try:
        _render("dynafs", values)
    except CommandFailed as error:
        return str(error).partition("\n")[2]
    return ""


def _make_secrets(work: Path) -> None:
    for folder in ("secrets", "tls", "keys"):
        (work / folder).mkdir()
    for name in ("master-key", "second"):
        (work / "keys" / name).write_text(secrets.token_hex(32))
    for name in ("cluster-secret", "http-token"):
        (work / "secrets" / name).write_text(secrets.token_hex(32))
    run(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "rsa:2048",
        "-nodes",
        "-subj",
        "/CN=dynafs",
        "-addext",
        "subjectAltName=DNS:*.dynafs-peers.storage.svc.cluster.local",
        "-keyout",
        work / "tls/tls.key",
        "-out",
        work / "tls/tls.crt",
    )
    shutil.copy(work / "tls/tls.crt", work / "tls/ca.crt")


def _start(*pods: Pod) -> None:
    for pod in pods:
        pod.start()
    for pod in pods:
        pod.wait_for("livenessProbe")
        pod.wait_for("readinessProbe")


def _trust_new_key(pod: Pod) -> str:
    """Run the command that `ring check` proposes for a member with an empty disk."""
    try:
        pod.dynafs("ring", "check")
    except CommandFailed as error:
        if found := re.search(r"dynafs (ring trust [^`\n]+)", str(error)):
            return pod.dynafs(*found[1].split())
    return ""


def _check_upgrade_hook(job: Container, pods: list[Pod]) -> None:
    """The hook fails while one of these pods is down, and names it."""
    wait_until("the upgrade check passes", job.run)
    for pod in pods:
        stop(pod.process)
        try:
            output = job.run()
        except CommandFailed as error:
            output = str(error).partition("\n")[2].strip()
        else:
            raise AssertionError(f"the upgrade check passes without {pod.name}: {output}")
        assert pod.name in output, output
        print(f"the upgrade check fails: {output}")
        _start(pod)
        wait_until("the upgrade check passes again", job.run)


def _check_cluster(network: Network, work: Path) -> None:
    installed, scaled = _render("dynafs", "replicas=3"), _render("dynafs", "replicas=4")
    nodes = scaled["StatefulSet"]
    assert installed["StatefulSet"]["spec"] | {"replicas": 4} == nodes["spec"], "scaling must not restart the pods"
    pods = [Pod(nodes, ordinal, network, work) for ordinal in range(4)]
    first, added, contents = pods[0], pods[3], secrets.token_hex(1_000_000)
    _start(*pods[:3])
    (work / "file").write_text(contents)
    first.dynafs("put", work / "file", "demo/file")
    _check_upgrade_hook(Container("check", installed["Job"], network, work), pods[:2])

    _start(added)
    wait_until("an added pod is staged", lambda: first.dynafs("ring", "stage", "join", added.name))
    first.dynafs("ring", "commit", "--yes")
    first.dynafs("ring", "transfers", "--wait")

    for pod in pods:
        pod.process.kill()
        pod.process.wait()
    _start(*pods)
    wait_until("all pods are back at new addresses", lambda: first.dynafs("ring", "check"))

    stop(first.process)
    shutil.rmtree(first.volumes / "data")
    first.start()
    wait_until("a pod with an empty volume is trusted", lambda: _trust_new_key(added))
    first.wait_for("readinessProbe")
    wait_until("no copy is missing", lambda: added.dynafs("census"))
    first.dynafs("get", "demo/file", work / "copy")
    assert (work / "copy").read_text() == contents


def _check_rotation(network: Network, work: Path) -> None:
    """Follow the documented steps; like `helm upgrade`, each runs the hook and replaces one pod at a time."""
    pods: dict[int, Pod] = {}
    contents = secrets.token_hex(100_000)

    def upgrade(values: str) -> None:
        rendered = _render("dynafs", f"encryption.existingSecret=keys,{values}")
        if pods:
            wait_until("the upgrade check passes", Container("check", rendered["Job"], network, work).run)
        for ordinal in range(3):
            replaced = pods.get(ordinal)
            if replaced:
                stop(replaced.process)
            pods[ordinal] = Pod(rendered["StatefulSet"], ordinal, network, work)
            pods[ordinal].start()
            if replaced:
                pods[ordinal].wait_for("readinessProbe")

    upgrade("encryption.masterKey=master-key")
    turn_on = ("encryption", "on", "--all", "--saved-key", work / "keys/master-key")
    wait_until("encryption is on", lambda: pods[0].dynafs(*turn_on))
    (work / "file").write_text(contents)
    pods[0].dynafs("put", work / "file", "demo/file")
    assert "SSE-S3" in pods[0].dynafs("stat", "demo/file")
    upgrade("encryption.masterKey=second,encryption.previousMasterKey=master-key")
    rotate = ("encryption", "rotate", "--saved-key", work / "keys/second")
    wait_until("the master key is rotated", lambda: pods[0].dynafs(*rotate))
    upgrade("encryption.masterKey=second")
    for pod in pods.values():
        assert pod.dynafs("get", "demo/file", "-") == contents
    for pod in pods.values():
        stop(pod.process)
        shutil.rmtree(pod.volumes)


def check(work: Path) -> None:
    """Check invalid values, a single pod without TLS, a rotation of the master key, the upgrade hook, and a cluster
    that grows, moves and loses a volume."""
    sys.path.append(str(work / LIBRARIES))
    for values, reason in REFUSED.items():
        assert reason in _refusal(values), values
    print(f"{len(REFUSED)} invalid sets of values are refused")
    _make_secrets(work)
    network = Network(work)
    assert "Job" not in _render("dynafs", "upgradeCheck.skip=true")
    assert "Job" in _render("dynafs", "upgradeCheck=null,encryption=null,tls.existingSecret=,plainHttp=true")
    assert _service_policy("service.type=LoadBalancer,service.externalTrafficPolicy=Local") == "Local"
    assert _service_policy("service.type=ClusterIP") is None, "the API server refuses it on this type"
    alone = _render("single", SINGLE)
    assert "Job" not in alone, "a broken single pod must not block its own repair"
    single = Pod(alone["StatefulSet"], 0, network, work)
    _start(single)
    single.dynafs("key", "create", "admin", "--allow", "*=admin")
    stop(single.process)
    _check_rotation(network, work)
    _check_cluster(network, work)
