"""`dynafs config check` and `dynafs serve --check`: whether this version would start, and rejoin its cluster.

The check writes nothing and takes no lock, so it can run beside the node that it would replace.
"""

import asyncio
import errno
import os
from collections.abc import Sequence
from itertools import product
from pathlib import Path

import msgspec

from dynafs import __version__
from dynafs.aiohttp_internals import check_aiohttp
from dynafs.cluster.membership.stored_ring import check_disks, read_ring_file
from dynafs.config import Settings
from dynafs.config.path_checks import exists, is_dir, nearest_existing
from dynafs.core.ring.transition import RingState
from dynafs.core.wire.erasure import check_backend
from dynafs.core.wire.features import SAFE_DEFAULTS
from dynafs.core.wire.handshake import RELEASE_MIN, WAYS_TO_UPGRADE, WIRE_VERSION, Hello
from dynafs.core.wire.identity import Identity
from dynafs.core.wire.messages.ring import AskIntroduction
from dynafs.core.wire.ring import decode_ring_state
from dynafs.errors import ConfigError, DynafsError, PeerTimeout, PeerUnreachable
from dynafs.errors.messages import message_of
from dynafs.http import take_descriptors
from dynafs.http.connections.certificate import ServerCertificate
from dynafs.launch.errors import message_with_advice
from dynafs.launch.first_ring import first_rings, ring_of
from dynafs.launch.kept_login import REPLACED_TOKEN, check_login, is_replaced_token
from dynafs.launch.machine.copies import check_single
from dynafs.launch.machine.directories import Directories, is_machine
from dynafs.launch.options import POSTPONE_VARIABLE, Launch
from dynafs.launch.own_ports import bind_error
from dynafs.launch.provisioning import secret_warnings
from dynafs.local.observe.events import configure_logs
from dynafs.local.peers.asking import ask_at
from dynafs.local.peers.credentials import Credentials
from dynafs.local.storage.access import ownership_warning
from dynafs.local.storage.directory import KEY_FILE, read_identity, read_node_key
from dynafs.local.storage.index_home import index_home_of
from dynafs.local.storage.remains import Remains
from dynafs.system import SystemClock

NO_WAY_BACK = (
    f"once all nodes have started dynafs {__version__}, none can go back to {RELEASE_MIN}, unless one of them "
    f"postpones that with node.postpone_upgrade = true or {POSTPONE_VARIABLE}=true"
)
POSTPONED = f"this node postpones the upgrade, so all nodes can still go back to {RELEASE_MIN}"


class StartCheck(msgspec.Struct):
    """The output of `--check --json`.

    Nodes of other versions read it, so fields may only be added, and need defaults. Only the running node knows whether
    `data_dir`, `unreached` and `addresses_in_use` are problems.

    unreached: the members that did not answer.
    addresses_in_use: the listening addresses that some process holds.
    latest_wire_version: replaces `wire_version` if it is set, as in the output of the previous release.
    """

    version: str
    wire_version: int
    problems: list[str] = []
    warnings: list[str] = []
    data_dir: str = ""
    unreached: list[str] = []
    addresses_in_use: list[str] = []
    latest_wire_version: int = 0

    @property
    def real_wire_version(self) -> int:
        """The wire version of the installation that was checked."""
        return self.latest_wire_version or self.wire_version


def check_start(launch: Launch, paths: Sequence[Path], nodes_per_disk: int, *, with_peers: bool) -> StartCheck:
    """Return the result of the check."""
    configure_logs("error", "auto")
    found = StartCheck(__version__, WIRE_VERSION)
    try:
        check_aiohttp()
        found.warnings += [*launch.warnings(), *secret_warnings(os.environ)]
        launches = [launch]
        if is_machine(paths, nodes_per_disk):
            directories = Directories(launch, paths, nodes_per_disk)
            launches, unusable = directories.existing()
            found.warnings += [*directories.warnings, *unusable]
        else:
            found.warnings += check_single(launch)
        for one in launches:
            _check(one.settings(), found, with_peers=with_peers)
    except ConfigError as error:
        found.problems += error.problems
    except (DynafsError, OSError) as error:
        found.problems.append(message_with_advice(error))
    return found


def listening_addresses(settings: Settings) -> list[str]:
    """Return the addresses that a node needs for itself alone."""
    sites = "" if settings.node.machine else settings.website.listen
    return [address for address in (settings.peer_listen, settings.http.listen, settings.s3.listen, sites) if address]


def _check(settings: Settings, found: StartCheck, *, with_peers: bool) -> None:
    take_descriptors(settings)
    ServerCertificate.of(settings.http)
    for address in listening_addresses(settings):
        _check_address(address, found)
    sites = settings.website.listen if settings.node.machine else ""
    for address in filter(None, (settings.http.shared_listen, settings.s3.shared_listen, sites)):
        _check_address(address, found, is_shared=True)
    path = Path(settings.node.data_dir)
    found.data_dir = str(path.resolve())
    if settings.node.data_dir.startswith("~"):
        found.warnings.append(f"node.data_dir is {found.data_dir}, not in a home directory; set it to that path")
    for directory in dict.fromkeys((path, index_home_of(settings))):
        _check_directory(directory.absolute(), found)
    check_disks(settings)
    check_login(settings)
    if is_replaced_token(settings):
        found.warnings.append("; ".join(REPLACED_TOKEN))
    for folder in Remains(path, index_home_of(settings)).unchecked_indexes():
        found.warnings.append(
            f"garbage collection will wait while the index in {folder} has objects that the node lacks; "
            "delete that folder only once you have exported them, or have deleted them on purpose"
        )
    state = read_ring_file(path)
    check_backend(state)
    identity = read_identity(path, settings.cluster.id, settings.node.name)
    is_finished = state is not None and SAFE_DEFAULTS.is_enabled(state)
    way_back = POSTPONED if settings.node.postpone_upgrade else NO_WAY_BACK
    if identity is not None and not (is_finished or way_back in found.warnings):
        found.warnings.append(way_back)
    if not with_peers:
        return
    if identity is None:
        found.warnings.append(f"{path} holds no data, so the node would start empty; peers were not contacted")
    elif not exists(path / KEY_FILE):
        found.warnings.append(f"{path} has no node key, so peers were not contacted")
    else:
        asyncio.run(_check_peers(settings, Identity(read_node_key(path / KEY_FILE)), state, found))


def _check_directory(directory: Path, found: StartCheck) -> None:
    existing = nearest_existing(directory)
    if not is_dir(existing):
        found.problems.append(f"{existing} is not a directory")
    elif warning := ownership_warning(directory):
        found.warnings.append(warning)


def _check_address(address: str, found: StartCheck, *, is_shared: bool = False) -> None:
    if (error := bind_error(address, is_shared=is_shared)) is None:
        return
    if error.errno == errno.EADDRINUSE:
        found.addresses_in_use.append(address)
    else:
        found.problems.append(f"cannot listen on {address}: {message_of(error)}")


async def _check_peers(settings: Settings, identity: Identity, state: RingState | None, found: StartCheck) -> None:
    """Connect to the configured members and seeds. The handshake compares wire version, secret, key and first ring.

    state: the stored ring. Its other members count only if they are too old, since their addresses may be outdated.
    """
    cluster = settings.cluster
    members = {one.node: one.address for one in cluster.members if one.node != settings.node.name}
    peers = members or {seed: seed for seed in cluster.seeds}
    stored = (*state.ring.members, *state.newest.members) if state else ()
    addresses = {one.node: one.address for one in stored if one.address and one.node != settings.node.name} | peers
    digests = list(first_rings(settings, ring_of(settings))) if members else [b""]
    hellos = [Hello(WIRE_VERSION, cluster.id, settings.node.name, "control", digest) for digest in digests]
    # The previous secret first: a peer that saw the new one would report that the running node already has it.
    secrets = [secret.encode() for secret in (cluster.secret_previous, cluster.secret) if secret]
    current: set[str] = set()
    refusals: dict[str, str] = {}
    silent: set[str] = set()

    async def connect(peer: str) -> None:
        for secret, hello in product(secrets, hellos):
            credentials = Credentials(hello, [secret], SystemClock(), settings.peers, identity)
            try:
                answer, _ = await ask_at(addresses[peer], credentials, AskIntroduction(), settings.timeouts)
            except PeerUnreachable as error:
                refusals[peer] = error.reason
            except OSError, PeerTimeout:
                silent.add(peer)
                return
            else:
                refusals.pop(peer, None)
                current.update(decode_ring_state(bytes(answer.body)).nodes)
                return

    await asyncio.gather(*map(connect, addresses))
    # The settings keep naming the founding members after these have left.
    relevant = [peer for peer in peers if peer in current or not current]
    found.problems += [
        f"cannot connect to {peer}: {refusals[peer]}"
        for peer in addresses
        if peer in refusals and (peer in relevant or WAYS_TO_UPGRADE in refusals[peer])
    ]
    found.unreached += [peer for peer in relevant if peer in silent]
