"""The steps that replace a lost file of DIR/managed without a backup.

A node only prints them. The file may be on a mount that is missing, and a replacement cannot have all that it had.
"""

import re
import shlex
from contextlib import suppress
from pathlib import Path

import msgspec

from dynafs.cluster.membership.stored_ring import read_ring_file
from dynafs.config import split_address
from dynafs.config.defaults import LOOPBACK
from dynafs.config.overrides import Tables
from dynafs.config.path_checks import exists
from dynafs.config.writing_commands import writing_json, writing_output
from dynafs.core.ring import Ring
from dynafs.local.storage.directory import IDENTITY_FILE, NODE_FOLDER_PREFIX, Identity


def removal_advice(path: Path) -> str:
    """Return the steps for a file that a node can do without."""
    return f"run `rm {shlex.quote(str(path))}`, and start the node again"


def host_advice(path: Path) -> str:
    """Return the steps for the record of the advertised host."""
    return f"{removal_advice(path)}, with --advertise if you had chosen its address"


def join_advice(path: Path) -> str:
    """Return the steps for the id of the join token."""
    return f"{removal_advice(path)}, without the join token if it has joined already"


def provisions_advice(path: Path) -> str:
    """Return the steps for the record of first keys and buckets."""
    return f"{removal_advice(path)}; it creates the first buckets if they are missing. Then check `dynafs key list`"


def token_advice(path: Path) -> str:
    """Return the steps for a generated http.token."""
    return f"{_secret_steps(path)}; `dynafs credentials` then shows it, and access keys keep working"


def secret_advice(path: Path) -> str:
    """Return the steps for a generated cluster secret."""
    return f"{_secret_steps(path)}; objects stay readable, but each access key then needs `dynafs key reissue`"


def _secret_steps(path: Path) -> str:
    command = writing_output("od -An -N32 -tx1 /dev/urandom | tr -d ' \\n'", path)
    return f"copy the file from another node. If none has it, make one for all nodes with {command}"


def settings_advice(path: Path) -> str:
    """Return the steps for the remembered settings. Raises OSError."""
    data = path.parent.parent
    if not exists(data / IDENTITY_FILE):
        return f"{removal_advice(path)} with the options of its first start"
    if (found := _identity_and_ring(data)) is None:
        options = "--set cluster.n=1 for a single node, else --set cluster.seeds=HOST:PORT of another one"
        return f"delete {path} if it exists, and always start with --set node.zone=ZONE (its host name) and {options}"
    return f"run {writing_json(_settings_of(*found), path)}, and start the node again, with --advertise if it had that"


def _settings_of(identity: Identity, ring: Ring) -> Tables:
    own = next(member for member in ring.members if member.node == identity.node)
    tables: Tables = {"node": {"name": own.node, "zone": own.zone}, "cluster": {"id": identity.cluster}}
    if own.address and (host := split_address(own.address)[0]) != LOOPBACK:
        tables["node"]["advertise"] = host
    # Only members that have joined have an address. One that knows no other waits to be called.
    seeds = [member.address for member in ring.members if member.address and member is not own]
    if seeds or own.address:
        tables["cluster"]["seeds"] = seeds or [own.address]
    elif len(ring.members) == 1:
        members = [{"node": own.node, "zone": own.zone}]
        tables["cluster"] |= {"n": 1, "partitions": ring.partition_count, "members": members}
    return tables


def seat_advice(path: Path) -> str:
    """Return the steps for a node's place on its machine. Raises OSError."""
    data = path.parent.parent
    copying = 'copy the file from another node of this machine, and change its "number" to'
    if (found := _identity_and_ring(data)) is None:
        return f"{copying} the one at the end of this node's name"
    identity, ring = found
    own = next(member for member in ring.members if member.node == identity.node)
    machine = own.machine or own.node.removesuffix("-1")
    number = _number_of(own.node, machine)
    further = (one.name.removeprefix(NODE_FOLDER_PREFIX) for one in data.glob(f"{NODE_FOLDER_PREFIX}*"))
    numbers = [number, *sorted(int(one) for one in further if one.isdecimal())]
    firsts = [one.node for one in ring.members if one.machine == own.machine and _number_of(one.node, machine) == 1]
    volume = {"path": str(data), "disk": own.disk, "numbers": numbers}
    roster = {"id": machine, "machine": machine, "volumes": {number: volume}}
    if firsts and firsts[0] != f"{machine}-1":
        roster["grown_from"] = firsts[0]
    command = writing_json({"number": number, "roster": roster}, path)
    return f"{copying} {number}. If it was lost on all disks, run {command} instead"


def _number_of(node: str, machine: str) -> int:
    """A node that has grown into a machine keeps its name, and is the first."""
    numbered = re.fullmatch(rf"{re.escape(machine)}-([0-9]+)", node)
    return int(numbered[1]) if numbered else 1


def _identity_and_ring(data: Path) -> tuple[Identity, Ring] | None:
    """Return who a directory's node is, and a ring with it; None if other files do not tell that either."""
    with suppress(FileNotFoundError, UnicodeDecodeError, msgspec.DecodeError):
        identity = msgspec.json.decode((data / IDENTITY_FILE).read_bytes(), type=Identity)
        state = read_ring_file(data)
        for ring in (state.ring, state.newest) if state else ():
            if identity.node in ring.zones:
                return identity, ring
    return None
