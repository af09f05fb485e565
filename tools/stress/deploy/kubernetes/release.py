"""A Helm release, installed as the guide says, in a new namespace with the `restricted` Pod Security level."""

import secrets
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from dynafs.config import HealingSettings
from tools.stress.deploy import builds
from tools.stress.deploy.guide import Guide
from tools.stress.deploy.host import in_shared
from tools.stress.deploy.kubernetes.cluster import Cluster
from tools.stress.deploy.load import Load
from tools.stress.deploy.processes import CommandFailed, wait_until
from tools.stress.deploy.sources import Sources
from tools.stress.progress import print_step

SETTLE_S = 300
#: Without a fallback, the last writes that a returning pod has missed may wait for the next periodic anti-entropy run.
REPAIR_S = SETTLE_S + HealingSettings().anti_entropy_interval_s
#: What the guide takes for given.
PREPARATION = """
mkdir ~
cp /shared/kubeconfig "$KUBECONFIG"
kubectl create namespace {namespace}
kubectl label namespace {namespace} pod-security.kubernetes.io/enforce=restricted
kubectl config set-context --current --namespace {namespace}
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=dynafs -keyout ~/tls.key -out ~/tls.crt \
  -addext 'subjectAltName=DNS:*.dynafs-peers.{namespace}.svc.cluster.local,DNS:dynafs.{namespace}.svc.cluster.local'
cp ~/tls.crt ~/ca.crt
kubectl create secret generic dynafs-tls --from-file ~/tls.key --from-file ~/tls.crt --from-file ~/ca.crt
"""
REPORT = "kubectl get pods -o wide; kubectl logs -l app.kubernetes.io/instance=dynafs --prefix --tail 12"


class Release:
    """The release `dynafs`, and its operator's shell. source: the clone in which commands run."""

    def __init__(self, cluster: Cluster, sources: Sources) -> None:
        self.cluster = cluster
        self.sources = sources
        self.source = sources.tested
        self.namespace = f"test-{secrets.token_hex(3)}"
        self.service = f"dynafs.{self.namespace}.svc.cluster.local"
        self.scheme = "https"
        self.load = Load(self._client)

    @property
    def guide(self) -> Guide:
        """The guide in the present clone."""
        return Guide(self.source, "kubernetes.md")

    def _in_shell(self, script: str) -> str:
        home = f"/root/{self.namespace}"
        return f"export HOME={home} KUBECONFIG={home}/kubeconfig; cd {in_shared(self.source)}\n{script}"

    def _client(self, argument: str) -> tuple[str, ...]:
        login = f"DYNAFS_URL={self.scheme}://{self.service}:8080 DYNAFS_TOKEN=$(cat ~/http-token) DYNAFS_CA=~/ca.crt"
        return self.cluster.control.command(self._in_shell(f"{login} exec python3 -I /tools/client.py {argument}"))

    def run(self, script: str) -> str:
        """Return the output of a script. Raises CommandFailed."""
        return self.cluster.control.run(self._in_shell(script))

    def in_pod(self, command: str, pod: str = "dynafs-0") -> str:
        """Return the output of a command in a pod. Raises CommandFailed."""
        return self.run(f"kubectl exec {pod} -- {command}")

    def field(self, resource: str, path: str) -> str:
        """Return a field of a resource, by its JSONPath."""
        return self.run(f"kubectl get {resource} -o jsonpath='{{{path}}}'")

    def routes_to(self, address: str) -> bool:
        """Return whether kube-proxy on the client's host sends requests to the pod with this address."""
        return f"--to-destination {address}:" in self.run("iptables-save -t nat")

    def install(self, values: str = "", options: str = "--wait") -> str:
        """Run the guide's first commands with an image that is already built, and return their output.

        options: those of `helm install` in place of the guide's `--wait`.
        """
        script = self.guide.block("helm install").replace("--wait", options)
        script = script.replace(self.guide.command("git describe"), f"tag={builds.image(self.source).name}")
        script = script.replace(self.guide.command("docker build"), f"REGISTRY={builds.REGISTRY}")
        if values:
            script = script.replace("=dynafs-tls", f"=dynafs-tls,{values}")
        output = self.run(f"exec 2>&1\n{script}")
        print_step("installed")
        self.wait_until_whole()
        return output

    def upgrade(self, values: str, *options: str) -> None:
        """Change values. Raises CommandFailed."""
        self.run(f"helm upgrade dynafs configs/helm/dynafs --reuse-values --set {values} {' '.join(options)}")
        print_step(f"upgraded with {values}")

    def switch_to(self, source: Path) -> None:
        """Upgrade to the chart and the image of another clone."""
        self.source = source
        self.upgrade(f"image.tag={builds.image(source).name}", "--wait", "--timeout=10m")

    def wait_until_whole(self) -> None:
        """Wait until all pods are ready, and have all their replicas."""

        def is_whole() -> object:
            self.run("kubectl wait --for condition=Ready pod -l app.kubernetes.io/name=dynafs")
            return self.in_pod("sh -c 'dynafs ring check && dynafs census'")

        wait_until("all pods are ready, and no replica is missing", is_whole, REPAIR_S)


@contextmanager
def new_release(cluster: Cluster, sources: Sources) -> Iterator[Release]:
    """Yield a release that is yet to be installed. Afterwards, read back all that its client has stored."""
    release = Release(cluster, sources)
    cluster.add_volumes(2)
    release.run(PREPARATION.format(namespace=release.namespace))
    removal = f"kubectl delete namespace {release.namespace} --wait=false"
    try:
        yield release
        release.load.read_back()
    except Exception:
        with suppress(CommandFailed):
            print(release.run(f"{REPORT} || true"))
        release.run(removal)
        raise
    release.run(removal)
