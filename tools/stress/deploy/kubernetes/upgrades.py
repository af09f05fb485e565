"""Checks of `helm install` and `helm upgrade`."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from tools.stress.deploy.kubernetes.release import Release
from tools.stress.deploy.processes import refusal, wait_until
from tools.stress.progress import print_step

#: Valid only with a file that the hook does not get, or with a mounted volume.
DEMANDING = "settings.cluster.secret_previous_file=/etc/dynafs/secrets/old,settings.storage.require_mount=true"


def install(release: Release) -> None:
    """The first key works at the S3 endpoint that is printed with it, and a reinstallation keeps the data."""
    output = release.install()
    [endpoint] = re.findall(r"S3 endpoint +(\S+)", output)
    assert endpoint == f"https://{release.service}:8480", f"{endpoint} is not the Service"
    [(key, secret)] = re.findall(r"DYNAFS_TOKEN=([^.\s]+)\.(\S+)", output)
    signature = f"--aws-sigv4 aws:amz:us-east-1:s3 --user {key}:{secret} -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'"
    with release.load.during("an S3 request"):
        assert "<Name>load</Name>" in release.run(f"curl --fail-with-body --cacert ~/ca.crt {signature} {endpoint}/")
    release.run("helm get values dynafs -o yaml > ~/values.yaml")
    release.run(f"{release.guide.command('helm uninstall')} dynafs --wait --cascade foreground")
    release.run("helm install dynafs configs/helm/dynafs --wait -f ~/values.yaml")
    address = release.field("service/dynafs", ".spec.clusterIP")
    wait_until("DNS has the new Service", lambda: address in release.run(f"getent hosts {release.service}").split())
    release.wait_until_whole()


def upgrade(release: Release) -> None:
    """The chart and the image are upgraded from the earlier commit."""
    release.source = release.sources.earlier
    release.install()
    with release.load.during("the upgrade"):
        release.switch_to(release.sources.tested)
        release.wait_until_whole()
    images = release.field("pod dynafs-{0,1,2}", "..spec.containers[0].image").split()
    assert images == [release.field("statefulset/dynafs", "..image")] * 3, images


def _expect_refusal(release: Release, values: str, reason: str) -> None:
    generation = release.field("statefulset/dynafs", ".metadata.generation")
    refusal(release.upgrade, values)
    assert release.field("statefulset/dynafs", ".metadata.generation") == generation
    log = release.run(release.guide.command("kubectl logs"))
    assert reason in log, log
    print_step(f"the hook has refused {values}:\n{log}")


def hook(release: Release) -> None:
    """The hook refuses a mistyped setting, and an upgrade while a pod is down. It accepts valid settings."""
    release.install()
    machine = release.field("pod/dynafs-1", ".spec.nodeName")
    with release.load.during("refused upgrades"):
        _expect_refusal(release, "settings.log.levle=debug", "levle")
        try:
            release.run(f"kubectl cordon {machine}; kubectl delete pod dynafs-1")
            _expect_refusal(release, "settings.log.level=debug", "dynafs-1")
        finally:
            release.run(f"kubectl uncordon {machine}")
        release.wait_until_whole()
    release.run("""kubectl patch secret dynafs -p '{"stringData": {"old": "'"$(openssl rand -hex 32)"'"}}'""")
    with release.load.during("an accepted upgrade"):
        release.upgrade(DEMANDING, "--wait", "--timeout=10m")


@contextmanager
def _broken_pod(release: Release) -> Iterator[None]:
    """Give the only pod an invalid setting, and expect it to work again after the block."""
    release.upgrade("settings.log.level=loud", release.guide.command("--no-hooks"))
    release.run("kubectl wait --for condition=Ready=false pod/dynafs-0 --timeout=120s")
    yield
    release.run("kubectl delete pod dynafs-0 --ignore-not-found")
    release.wait_until_whole()


def single(release: Release) -> None:
    """A single pod without TLS is kept from a mistyped setting, and can be rolled back or repaired if it got one."""
    release.scheme = "http"
    release.install(f"{release.guide.command('replicas=1')},tls.existingSecret=,{release.guide.command('plainHttp')}")
    with release.load.during("a refused upgrade"):
        _expect_refusal(release, "settings.log.levle=debug", "levle")
    with _broken_pod(release):
        release.run(release.guide.command("helm rollback").replace("REVISION", "1"))
        assert "levle" not in release.run("helm get values dynafs"), "the rollback has installed the refused revision"
    with _broken_pod(release):
        release.upgrade("settings.log.level=info")


def encryption(release: Release) -> None:
    """Encryption is turned on, and its master key is rotated."""
    release.install()
    guide = release.guide
    with release.load.during("turning encryption on"):
        # Without a terminal, the command cannot ask for the saved key.
        release.run(f"{guide.block('encryption on')} --saved-key /dev/stdin < ~/master-key")
    release.in_pod("dynafs put /etc/passwd load/encrypted")
    assert "SSE-S3" in release.in_pod("dynafs stat load/encrypted")
    release.run("openssl rand -hex 32 > ~/key-2")
    release.run("""kubectl patch secret dynafs-keys -p '{"stringData": {"master-key-2": "'"$(cat ~/key-2)"'"}}'""")
    with release.load.during("rotating the master key"):
        release.upgrade(guide.command("encryption.masterKey="), "--wait", "--timeout=10m")
        release.run(f"kubectl exec -i dynafs-0 -- {guide.command('encryption rotate')} --saved-key /dev/stdin <~/key-2")
        release.upgrade("encryption.previousMasterKey=", "--wait", "--timeout=10m")
