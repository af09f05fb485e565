"""Runs the pods of a rendered chart as processes, each start in a new network namespace with a new address."""

import itertools
import re
import shutil
import subprocess
from functools import partial
from pathlib import Path
from typing import Any

from tools.deploy.processes import DYNAFS, curl, run, start, wait_until

SUBNET = "192.0.2"


class Network:
    """A bridge, with a private /etc/hosts in place of the cluster's DNS."""

    def __init__(self, work: Path) -> None:
        self._hosts, self._numbers = work / "hosts", itertools.count(2)
        self._addresses: dict[str, str] = {}
        self.publish("localhost", "127.0.0.1")
        (work / "nsswitch.conf").write_text("hosts: files\n")
        for name in ("hosts", "nsswitch.conf"):
            run("mount", "--bind", work / name, f"/etc/{name}")
        run("ip", "link", "add", "pods", "address", "02:00:00:00:00:01", "up", "type", "bridge")
        run("ip", "address", "add", f"{SUBNET}.1/24", "dev", "pods")

    def add_host(self) -> str:
        """Return a new address, which is also the name of its namespace."""
        number = next(self._numbers)
        ip, link = f"{SUBNET}.{number}", f"veth{number}"
        run("ip", "netns", "add", ip)
        run("ip", "link", "add", link, "master", "pods", "up", "type", "veth", "peer", "name", "eth0", "netns", ip)
        run("ip", "-n", ip, "address", "add", f"{ip}/24", "dev", "eth0")
        for device in ("lo", "eth0"):
            run("ip", "-n", ip, "link", "set", device, "up")
        return ip

    def publish(self, name: str, ip: str) -> None:
        """Make a name resolve to an address."""
        self._addresses[name] = ip
        self._hosts.write_text("".join(f"{address} {host}\n" for host, address in self._addresses.items()))


class Container:
    """The only container of a pod. Its volumes are folders that outlive its process."""

    def __init__(self, name: str, owner: Any, network: Network, work: Path) -> None:
        """owner: a StatefulSet or a Job. work: has a folder for each Secret."""
        self.name, self.volumes, spec = name, work / name, owner["spec"]["template"]["spec"]
        self._network, self._ip, self._environment = network, "", dict[str, str]()
        [self._container] = spec["containers"]
        self._mounts = {one["mountPath"]: self.volumes / one["name"] for one in self._container["volumeMounts"]}
        for volume in spec["volumes"]:
            if secret := volume.get("secret"):
                _mount_secret(secret, work / secret["secretName"], self.volumes / volume["name"])

    def _expanded(self, text: str) -> str:
        text = re.sub("|".join(self._mounts), lambda found: str(self._mounts[found[0]]), text)
        return re.sub(r"\$\((\w+)\)", lambda found: self._environment[found[1]], text)

    def _prepare(self) -> tuple[str, ...]:
        """Take a new address and set the variables; return the command."""
        if self._ip:
            run("ip", "netns", "delete", self._ip)
        self._ip = self._network.add_host()
        fields = {"metadata.name": self.name, "status.podIP": self._ip}
        self._environment = {"DYNAFS_LISTEN": "::"}  # from the image
        for one in self._container["env"]:
            value = one.get("value") or fields[one["valueFrom"]["fieldRef"]["fieldPath"]]
            self._environment[one["name"]] = self._expanded(value)
        return ("ip", "netns", "exec", self._ip, *DYNAFS, *map(self._expanded, self._container["args"]))

    def run(self) -> str:
        """Run the container to its end, as a Job does; return its output. Raises CommandFailed."""
        return run(*self._prepare(), env=self._environment)


class Pod(Container):
    """One pod of a StatefulSet."""

    process: subprocess.Popen[bytes]

    def __init__(self, stateful_set: Any, ordinal: int, network: Network, work: Path) -> None:
        metadata = stateful_set["metadata"]
        super().__init__(f"{metadata['name']}-{ordinal}", stateful_set, network, work)
        self.host = f"{self.name}.{stateful_set['spec']['serviceName']}.{metadata['namespace']}.svc.cluster.local"

    def start(self) -> None:
        """Start the container. Its name resolves to the new address only afterwards, as with a DNS cache."""
        self.process = start(self.name, *self._prepare(), env=self._environment)
        self.wait_for("startupProbe")
        self._network.publish(self.host, self._ip)

    def wait_for(self, probe: str) -> None:
        """Wait until a probe succeeds. Like the kubelet, it does not verify certificates."""
        get = self._container[probe]["httpGet"]
        [port] = (one["containerPort"] for one in self._container["ports"] if one["name"] == get["port"])
        url = f"{get['scheme']}://{self._ip}:{port}{get['path']}"
        wait_until(f"  {self.name} at {self._ip}: {probe}", partial(curl, url, "--insecure"))

    def dynafs(self, *arguments: str | Path) -> str:
        """Do what `kubectl exec POD -- dynafs` does."""
        return run("ip", "netns", "exec", self._ip, *DYNAFS, *arguments, env=self._environment)


def _mount_secret(secret: Any, source: Path, target: Path) -> None:
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir(parents=True)
    for item in secret.get("items") or [{"key": file.name, "path": file.name} for file in source.iterdir()]:
        shutil.copy(source / item["key"], target / item["path"])
        (target / item["path"]).chmod(secret["defaultMode"])
