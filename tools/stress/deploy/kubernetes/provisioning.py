"""The check of the hook that applies buckets, keys, groups and policies."""

import json
import secrets
import shlex

from tools.stress.deploy.kubernetes.release import Release
from tools.stress.deploy.processes import refusal, wait_until
from tools.stress.progress import print_step

#: Replaces the guide's member by another one, whose secret has another key in its Secret.
SUCCESSOR = "keys.bob.existingSecret=bob,keys.bob.secretKey=password,groups.staff.members={bob}"


def _put_status(release: Release, key_id: str, secret: str) -> str:
    signature = f"--aws-sigv4 aws:amz:us-east-1:s3 --user {key_id}:{secret} -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'"
    request = f"-X PUT --data hello https://{release.service}:8480/photos/{key_id}"
    return release.run(f"curl -sS -o /dev/null -w '%{{http_code}}' --cacert ~/ca.crt {signature} {request}").strip()


def _expect(release: Release, key_id: str, secret: str, status: str) -> None:
    wait_until(f"{key_id} gets {status}", lambda: _put_status(release, key_id, secret) == status)


def _hook_log(release: Release) -> str:
    log = release.run(release.guide.command("job/dynafs-apply"))
    print_step(f"the hook says:\n{log}")
    return log


def apply(release: Release) -> None:
    """The hook creates the guide's team at an install, changes and prunes it at upgrades, and refuses a mistake."""
    guide = release.guide
    release.run(f"cat > ~/team.yaml <<< {shlex.quote(guide.fenced('yaml'))}")
    release.run(guide.block("secret generic alice"))
    alice = release.run("cat ~/alice-secret").strip()
    bob = secrets.token_hex(20)
    # Without --wait, the hook itself has to wait for the pods.
    release.install(options="--wait=hookOnly -f ~/team.yaml")
    assert "+ groups.staff.members.alice" in _hook_log(release)
    _expect(release, "alice", alice, "200")

    release.run(f"kubectl create secret generic bob --from-literal password={bob}")
    release.upgrade(shlex.quote(SUCCESSOR))
    log = _hook_log(release)
    assert "- groups.staff.members.alice" in log
    _expect(release, "bob", bob, "200")
    _expect(release, "alice", alice, "403")
    visible = release.run("kubectl get configmaps,jobs,pods -o yaml; helm get all dynafs") + log
    assert alice not in visible, "a secret has left its Secret"
    assert bob not in visible, "a secret has left its Secret"

    # With --reuse-values, Helm would bring the entry back.
    values = json.loads(release.run("helm get values dynafs -o json"))
    del values["keys"]["alice"]
    upgrade = "helm upgrade dynafs configs/helm/dynafs --set apply.prune=true -f -"
    release.run(f"{upgrade} <<< {shlex.quote(json.dumps(values))}")
    assert "- keys.alice" in _hook_log(release)
    assert "alice" not in release.in_pod("dynafs key list")

    before = release.in_pod("dynafs export")
    refusal(release.upgrade, "'groups.staff.members={nobody}'")
    assert "has no key nobody" in _hook_log(release)
    assert release.in_pod("dynafs export") == before
