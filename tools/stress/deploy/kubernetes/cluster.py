"""Kubernetes on five hosts: a control plane, and four machines with containerd, a kubelet and kube-proxy."""

import secrets
import shlex
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from string import Template

from tools.stress.deploy import builds, cgroups
from tools.stress.deploy.host import PATH, Host, in_cache
from tools.stress.deploy.processes import print_logs, run, wait_until

NUMBERS = ("1", "2", "3", "4")
START_S = 600
VOLUME = Path(__file__).with_name("volume.yaml")


class Cluster:
    """control: the host with kubectl and Helm, which also reaches DNS and the Services. machines: by name."""

    def __init__(self, folder: Path, shared: Path, images: list[Path]) -> None:
        variables = {
            "PATH": f"{PATH}:{in_cache(builds.programs())}",
            "KUBECONFIG": "/shared/kubeconfig",
            "MACHINES": " ".join(NUMBERS),
            "IMAGES": " ".join(in_cache(image) for image in (builds.pause_image(), *images)),
        }
        self.control = Host(folder / "control", shared, cgroups.V1, variables)
        hosts = (Host(folder / f"m{one}", shared, cgroups.V1, {**variables, "NUMBER": one}) for one in NUMBERS)
        self.machines = {host.name: host for host in hosts}

    def start(self) -> None:
        """Boot all hosts, and wait until they can run pods."""
        self.control.boot("kubernetes/control.sh")
        wait_until("the control plane is up", lambda: self.control.run("kubectl get serviceaccount default"), START_S)
        self.control.check_isolation()
        self.control.run("kubectl create -f /tools/kubernetes/storage-class.yaml")
        self.boot(*self.machines)

    def boot(self, *names: str) -> None:
        """Boot machines, and wait until they are ready."""
        for name in names:
            self.machines[name].boot("kubernetes/machine.sh")
            self._plug_in(self.machines[name])
        ready = f"kubectl wait --for condition=Ready node {' '.join(names)}"
        wait_until(f"ready: {', '.join(names)}", lambda: self.control.run(ready), START_S)
        for name in names:
            self.machines[name].check_isolation()

    def _plug_in(self, machine: Host) -> None:
        number = machine.name.removeprefix("m")
        # The link of its last boot may linger.
        self.control.run(f"ip link delete {machine.name} || true")
        # From outside, because no host sees the processes of another.
        ip = ("nsenter", f"--target={self.control.pid}", "--net", "ip")
        peer = ("peer", "eth0", "address", f"02:00:00:00:00:0{number}", "netns", str(machine.pid))
        run(*ip, "link", "add", machine.name, "master", "lan", "up", "type", "veth", *peer)
        self.control.run(f"ip route replace 10.201.{number}.0/24 via 10.200.0.1{number}")

    def add_volumes(self, count: int) -> None:
        """Give each machine more empty volumes. They are folders on one disk, and none is used twice."""
        manifests = []
        for machine in list(self.machines.values()) * count:
            name = f"{machine.name}-{secrets.token_hex(4)}"
            (machine.folder / "var/volumes" / name).mkdir(parents=True)
            manifests.append(Template(VOLUME.read_text()).substitute(name=name, machine=machine.name))
        self.control.run("kubectl create -f - <<< " + shlex.quote("---\n".join(manifests)))


@contextmanager
def new_cluster(shared: Path, images: list[Path]) -> Iterator[Cluster]:
    """Yield a running cluster whose machines have these images."""
    folder = shared.parent / "kubernetes"
    cluster = Cluster(folder, shared, images)
    with ExitStack() as hosts:
        for host in (cluster.control, *cluster.machines.values()):
            hosts.callback(host.power_off)
        try:
            cluster.start()
        except Exception:
            print_logs([*folder.glob("*/*.out"), *folder.glob("*/var/log/*.out")])
            raise
        yield cluster
