"""The composition root: creates all parts of a node, starts and stops them."""

import asyncio
import importlib
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from dynafs.aiohttp_internals import check_aiohttp
from dynafs.attach import Prompt
from dynafs.config import Settings, joined, split_address
from dynafs.config.client_addresses import client_address
from dynafs.config.time_limits import TimeLimits
from dynafs.errors import GossipFailed, StoreRefused
from dynafs.healing.checkpointing import Checkpointer
from dynafs.http import HttpServer, take_descriptors
from dynafs.http.webhooks import HttpWebhooks
from dynafs.membership import Discovery, DiskHistory, Gossip, Liveness, RingRegister, SelfStatus
from dynafs.membership.discovery import ClusterParameters, find_cluster
from dynafs.membership.disk_history import STATE_FACT, first_state
from dynafs.membership.former_cluster import may_have_former_cluster, wait_for_former_member
from dynafs.membership.gossip import GossipObserver, NodeInfo
from dynafs.membership.kept_keys import KeptKeys
from dynafs.membership.own_address import OwnAddress
from dynafs.membership.peer_keys import PeerKeys
from dynafs.membership.ring_register import STATE_FACT as RING_FACT
from dynafs.membership.ring_register import store_ring_state
from dynafs.membership.self_status import RestartChecker
from dynafs.membership.stored_ring import RingFile, check_disks, ring_outside_index, write_ring_file
from dynafs.observe.assertions import FailedAssertions
from dynafs.observe.events import get_logger
from dynafs.observe.failures import Failures
from dynafs.peers import PeerListener, PeerPool
from dynafs.peers.announced_limits import AnnouncedLimits
from dynafs.peers.asking import ask_at
from dynafs.peers.credentials import Credentials, Judge
from dynafs.peers.whereabouts import Source
from dynafs.ports import Answer
from dynafs.ring import Member, Ring, place
from dynafs.ring.machines import Location
from dynafs.ring.node_keys import fingerprint
from dynafs.ring.transition import RingState
from dynafs.services import Ground, Services
from dynafs.space.directories import Directories
from dynafs.storage import open_store_in
from dynafs.storage.checkpoints import CheckpointWriter
from dynafs.storage.directory import GENERATION_SIZE_BYTES, KEY_SIZE_BYTES, DataDirectory
from dynafs.storage.index.stored import decode_stored
from dynafs.storage.index_home import index_home_of, open_directory
from dynafs.storage.remains import Remains
from dynafs.system import SystemClock, keep_freed_memory
from dynafs.wire.erasure import check_backend
from dynafs.wire.handshake import WIRE_VERSION, Hello
from dynafs.wire.handshake_messages import Refusal
from dynafs.wire.identity import Identity
from dynafs.wire.messages.ring import AskIntroduction, Introduction
from dynafs.wire.ring import decode_ring_state, encode_ring_state, wire_version_min

log = get_logger()

FOUNDING_FACT, GOSSIP_FACT = "founding", "gossip_port"


def ring_of(settings: Settings) -> Ring:
    """Return the ring for these settings. Equal settings give equal rings on every node."""
    members = tuple(Member(m.node, m.zone, m.weight) for m in settings.cluster.members)
    return place(members, settings.cluster.partitions, settings.cluster.n)


class Node:
    """One running node. Use `start`, then `stop`."""

    def __init__(
        self,
        settings: Settings,
        wire_version: int = WIRE_VERSION,
        restart: Callable[[], None] | None = None,
        check_restart: RestartChecker | None = None,
    ) -> None:
        """settings: checked already. wire_version: of the messages that the node sends. restart: called when an
        operator orders a restart; it stops the node and starts it again.

        Nothing is opened before `start`.
        """
        self.settings, self._wire_version = settings, wire_version
        self.limits = TimeLimits(settings)
        self.clock, self.webhooks = SystemClock(), HttpWebhooks(settings.outbound)
        self.failed_assertions = FailedAssertions(self.clock.monotonic_s)
        self.failures = Failures(self.clock, self.limits.request_s)
        location = Location(settings.node.machine, settings.node.disk)
        self.status = SelfStatus(self.clock.wall_ms(), restart, check_restart, location)
        cluster = settings.cluster
        self._secrets = [one.encode() for one in (cluster.secret, cluster.secret_previous) if one]
        if settings.cluster.members:
            #: the ring that the settings describe: the first one of the cluster, or a later one
            self.ring = ring_of(settings)
            self._ring_digest = self.ring.digest
        self.http_port = 0
        #: whether the start waits for a seed to answer
        self.is_seeking = False

    def attach(self) -> None:
        """Take what fails in the current context, and in all that is started from it, for this node's failures."""
        self.failed_assertions.attach()
        self.failures.attach()

    async def start(self) -> None:
        """Open the store, listen for peers and clients. Raises DynafsError or OSError, leaving nothing open."""
        self.attach()
        try:
            await self._start()
        except BaseException:
            await self.stop()
            raise

    async def _start(self) -> None:
        settings, clock, name = self.settings, self.clock, self.settings.node.name
        check_aiohttp()
        keep_freed_memory()
        descriptor_max = take_descriptors(settings)
        new_generation = clock.random_bytes(GENERATION_SIZE_BYTES).hex()
        check_disks(settings)
        remembered = ring_outside_index(settings)
        caller = None
        if remembered is None and may_have_former_cluster(settings):
            caller = await wait_for_former_member(settings, self._credentials(self._ring_digest, None))
        directory = open_directory(settings, new_generation)
        identity = Identity(directory.node_key(clock.random_bytes(KEY_SIZE_BYTES)))
        self.store = open_store_in(directory, settings.storage, clock.wall_ms)
        self._stranger = self._credentials(b"", identity)
        if not settings.cluster.members:
            await self._find_cluster()
            settings = self.settings
        await self._check_ring()
        state = await self._load_ring(remembered)
        check_backend(state)
        self.keys = PeerKeys(state)
        # A ring change pins this node's key with those of its peers.
        self.keys.judge(name, identity.key, has_secret=True)
        credentials = self._credentials(self._ring_digest, identity, self.keys.judge)
        credentials.announced = AnnouncedLimits(self.limits)
        self.pool = PeerPool(credentials, {}, settings.timeouts, clock, settings.limits.peer_calls_max)
        generation = directory.identity.generation
        self.services = Services(settings, self._ground(generation, caller))
        self.services.dispatcher.register(AskIntroduction, lambda peer, *_: self._introduce(peer))
        self.services.register.observe(self._on_ring)
        self._protect_index(directory)
        register = self.services.register
        credentials.ring_version, credentials.on_key_refused = lambda: register.state.version, self._on_key_refused
        credentials.wire_version_min = lambda: wire_version_min(register.state)
        credentials.on_accepted = lambda peer: register.note_later_ring(name, peer.node, peer.ring_version)
        await self._start_peers(credentials)
        self.http = HttpServer(self.services, descriptor_max)
        self.http_port = await self.http.start()
        self.prompt = Prompt(Path(settings.node.data_dir), self._names)
        await self.prompt.start()
        self.status.announce(self._client_address())
        log.info(
            "node.started",
            http=settings.http.listen,
            peers=settings.peer_listen,
            data_dir=settings.node.data_dir,
            cache_size_bytes=settings.storage.cache_size_bytes,
            generation=generation,
            pid=os.getpid(),
            key=fingerprint(identity.key),
        )

    async def _start_peers(self, credentials: Credentials) -> None:
        """Listen for peers, start the services, and connect."""
        settings, name = self.settings, self.settings.node.name
        await self._start_gossip()
        self.listener = PeerListener(
            credentials,
            settings.timeouts,
            self.keys.guard(self.services.gate.handle),
            self._on_peer_seen,
            settings.limits.receive_bytes,
            self.services.join_tokens.answer,
            self.pool.links,
        )
        await self.listener.start(settings.peer_listen)
        # Not earlier: a peer calls back as soon as this node connects.
        self._connect_members()
        self.services.start()
        self.discovery.start(settings.cluster.seeds, self._ask_at, self._on_members)
        self.discovery.search(self._leads, self._ask_at, self._on_members)
        if settings.node.advertise or settings.node.machine:
            self.own_address = OwnAddress(name, settings.node.advertise, self.services.consensus, self.status.location)
        await self._meet_peers()

    async def _meet_peers(self) -> None:
        """Wait until this node and its running peers are connected both ways. Whoever sees it ready may stop the next
        node, and the others then depend on this one. A newcomer may be staged next, on any member."""
        with suppress(TimeoutError):
            async with asyncio.timeout(self.settings.timeouts.connect_s):
                if self.services.cluster.is_member:
                    await self.pool.wait_tried()
                else:
                    # Only the seeds know where the founders are.
                    await self.discovery.seeds_tried.wait()
                    await self.pool.wait_tried()
                    await self.discovery.greet_peers()
                await self.services.surveyor.wait_reached()

    async def _load_ring(self, remembered: RingState | None) -> RingState:
        """Return the ring to start with. remembered: the one that is stored outside the index."""
        stored = self.store.fact(RING_FACT)
        state = RingState.first(self.ring) if stored is None else decode_stored("ring state", decode_ring_state, stored)
        if remembered is None:
            return state
        if remembered.version <= state.version or state.ring.n > 1:
            # The file is about to be overwritten.
            await KeptKeys(self.store).keep(remembered.store_keys.sets, state)
            return state
        # With a lost or outdated index, a founder would take itself for the whole cluster and ask nobody.
        await KeptKeys(self.store).keep(state.store_keys.sets, remembered)
        await store_ring_state(self.store, remembered)
        return remembered

    def _protect_index(self, directory: DataDirectory) -> None:
        """Keep outside the index what is needed after its loss: the ring, and checkpoints."""
        register, storage, path = self.services.register, self.settings.storage, directory.pin()
        write_ring_file(path, register.state)
        self.ring_file = RingFile(path)
        register.keep_copy = self.ring_file.write
        writer = CheckpointWriter(directory, self.store.snapshot_index, storage)
        checkpointer = Checkpointer(writer, register, self.store, self.clock)
        checkpointer.schedule(self.services.jobs, storage.checkpoint_interval_s)
        self.services.compactor.index.copy = checkpointer

    def _credentials(self, ring_digest: bytes, identity: Identity | None, judge: Judge = lambda *_: "") -> Credentials:
        """Return what this node proves itself with. ring_digest: empty while it has yet to learn the ring, or to ask
        any node. judge: of its peers."""
        settings = self.settings
        me = Hello(self._wire_version, settings.cluster.id, settings.node.name, "control", ring_digest)
        return Credentials(me, self._secrets, self.clock, settings.peers, identity, judge)

    def _ground(self, generation: str, caller: Hello | None) -> Ground:
        """Return what the services need. generation: of the data directory; a node that lost its disk has a new one,
        and acts under a new name in version vectors. caller: a member that has shown a later ring."""
        node, cluster = self.settings.node, self.settings.cluster
        disk = DiskHistory(self.store, generation)
        register = RingRegister(node.name, RingState.first(self.ring), self.store, self.clock, disk)
        if caller is not None:
            register.note_later_ring(node.name, caller.node, caller.ring_version)
        membership = Liveness(node.name, register, self.pool.is_up, lambda: self.pool.wire_versions, self.pool.links)
        host, port = split_address(node.advertise or self.settings.peer_listen)
        info = NodeInfo(
            host=host if node.advertise else "",
            port=str(port),
            zone=node.zone,
            wire=str(self._wire_version),
            machine=node.machine,
            disk=node.disk,
        )
        observer = GossipObserver(self.pool.hurry, self._on_gossip, membership.avoid, membership.note_draining)
        self.gossip = Gossip(node.name, cluster.id, self._secrets, register.state.keys.gossip_salt, info, observer)
        return Ground(
            self.clock,
            self.store,
            self.pool,
            disk,
            register,
            membership,
            self.status,
            self.keys,
            self.webhooks,
            self.limits,
            self.gossip,
            self._on_members,
            failed_assertions=self.failed_assertions.found,
            detours=self.pool.detours,
            unreached=self.pool.unreached,
            directories=Directories(Path(node.data_dir), index_home_of(self.settings), self.settings.audit.path),
            remains=Remains(Path(self.settings.node.data_dir), index_home_of(self.settings)),
            failures=self.failures,
        )

    async def _find_cluster(self) -> None:
        """Ask the seeds for the parameters of the cluster, on the first start; store them beside the data."""
        kept = self.store.fact(FOUNDING_FACT)
        if kept is None:
            log.info("node.seeking", seeds=self.settings.cluster.seeds)
            self.is_seeking = True
            introduction, state = await find_cluster(self.settings.cluster.seeds, self._ask_at)
            self.is_seeking = False
            founding = ClusterParameters(
                introduction.n, introduction.r, introduction.w, introduction.partitions, introduction.ring_digest
            )
            if self.store.fact(RING_FACT) is None:
                await store_ring_state(self.store, decode_ring_state(state))
            await self.store.put_fact(FOUNDING_FACT, msgspec.msgpack.encode(founding))
        else:
            founding = decode_stored("founding", msgspec.msgpack.Decoder(ClusterParameters).decode, kept)
        cluster = msgspec.structs.replace(
            self.settings.cluster, n=founding.n, r=founding.r, w=founding.w, partitions=founding.partitions
        )
        self.settings = msgspec.structs.replace(self.settings, cluster=cluster)
        stored = self.store.fact(RING_FACT)
        assert stored is not None
        self.ring, self._ring_digest = decode_stored("ring state", decode_ring_state, stored).ring, founding.ring_digest

    async def _ask_at(self, address: str) -> tuple[Answer[Any], str]:
        """Ask the node at an address to introduce its cluster."""
        return await ask_at(address, self._stranger, AskIntroduction(), self.settings.timeouts)

    async def _start_gossip(self) -> None:
        cluster = self.services.cluster
        self.discovery = Discovery(self.gossip, cluster.call, self.pool.host_of, lambda: cluster.others, self._info)
        host, _ = split_address(self.settings.peer_listen)
        await self._listen_for_gossip(host)

    async def _listen_for_gossip(self, host: str) -> None:
        """Gossip on the port in the settings, else on the port of the last start.

        Peers may take a node on a new port for another node until the old entry has expired.
        """
        member_host = split_address(address)[0] if (address := self.settings.peer_address) else ""
        if port := self.settings.node.gossip_port:
            await self.gossip.start(host, port, member_host, **self._info())
            return
        former_port = decode_stored("gossip port", int, self.store.fact(GOSSIP_FACT) or b"0")
        try:
            await self.gossip.start(host, former_port, member_host, **self._info())
        except GossipFailed as error:
            log.info("gossip.moved", reason=error.message)
            await self.gossip.start(host, 0, member_host, **self._info())
        await self.store.put_fact(GOSSIP_FACT, str(self.gossip.port).encode())

    def _info(self) -> dict[str, str]:
        """Return this node's current gossip entry."""
        view = self.services.cluster.view
        return {
            "ring": str(view.version),
            "epoch": str(view.state.ring.epoch),
            "draining": "1" if self.status.is_draining else "",
            "full": "" if self.services.has_room() else "1",
        }

    async def _introduce(self, peer: str) -> Answer[Any]:
        """Return the parameters of this node's cluster."""
        cluster, services = self.settings.cluster, self.services
        services.local_nodes.check_caller(peer)
        # The caller is about to learn this node's address in gossip.
        if host := self.listener.host_of(peer):
            await self.gossip.meet(host)
        reply = Introduction(
            cluster.n,
            cluster.r,
            cluster.w,
            cluster.partitions,
            self._ring_digest,
            self.gossip.port,
            services.addresses,
        )
        return Answer(reply, encode_ring_state(self.keys.shown_to(peer, services.register.state)))

    def _on_gossip(self) -> None:
        """Use new addresses and newer rings from gossip."""
        services = self.services
        members = {node: one for node, one in self.gossip.members.items() if node in services.cluster.others}
        self._on_members({node: one.address for node, one in members.items() if one.address}, Source.GOSSIP)
        advertised = {node: one.address for node, one in members.items() if one.address and one.info.host}
        self.pool.introduce(advertised, Source.GOSSIP)
        if any(member.ring_version > services.cluster.view.version for member in self.gossip.members.values()):
            services.rebalancer.job.run_soon()

    def _on_ring(self, before: RingState, state: RingState) -> None:
        """Connect to new members, and disconnect nodes whose keys the ring does not accept any more."""
        self.keys.on_learned(before, state)
        self._connect_members()
        if state.keys != before.keys or wire_version_min(state) != wire_version_min(before):
            self.pool.check()
            self.listener.check()
        if state.keys.gossip_salt != before.keys.gossip_salt:
            self.gossip.change_salt(state.keys.gossip_salt)

    def _on_key_refused(self, peer: Hello, refusal: Refusal) -> None:
        # A node that this one would refuse, such as an expelled one, must not be able to stop it.
        if not self.keys.problem(peer.node, peer.key):
            self.services.register.note_refusal(peer.node, refusal.ring_version, refusal.reason)

    def _connect_members(self) -> None:
        """Connect to the members at their addresses in the settings and in the ring."""
        self.pool.introduce({member.node: member.address for member in self.settings.cluster.members})
        self.pool.introduce(self.services.cluster.view.addresses, Source.RING)

    def _on_members(self, addresses: Mapping[str, str], source: Source = Source.TOLD) -> None:
        """Connect to members at these addresses as well.

        Those listed in the settings are called only there, and at an address that they advertise themselves.
        """
        listed = {member.node for member in self.settings.cluster.members}
        self.pool.introduce({node: address for node, address in addresses.items() if node not in listed}, source)

    def _leads(self) -> set[str]:
        """Return the addresses that other members may have taken over, while one is missed."""
        cluster = self.services.cluster
        if all(map(self.pool.is_up, cluster.others)):
            return set()
        former = cluster.view.addresses.get(cluster.me, "")
        return {former, *self.pool.taken_addresses()} - {"", self.services.addresses.get(cluster.me)}

    def _client_address(self) -> str:
        """Return the address for clients. Without an advertised host, the one at which peers call this node serves."""
        settings = self.settings
        host, _ = split_address(self.services.addresses.get(settings.node.name, settings.peer_listen))
        listen = joined(split_address(settings.http.listen)[0], self.http_port)
        return settings.http.advertise or client_address(settings, listen, host)

    def _on_peer_seen(self, node: str, host: str) -> None:
        """Note that a peer connected: call it again, perhaps on a new host, or list it as a newcomer."""
        if known := self.services.addresses.get(node):
            self._on_members({node: joined(host, split_address(known)[1])}, Source.CALL)
        self.pool.hurry(node)
        self.services.newcomers.note_seen(node)

    async def _check_ring(self) -> None:
        """Refuse data that was placed by another ring: members cannot be changed by editing the settings."""
        known = self.store.fact("ring_digest")
        if self.store.fact(STATE_FACT) is None:
            await self.store.put_fact(STATE_FACT, first_state(is_new=known is None))
        if known is None:
            await self.store.put_fact("ring_digest", self._ring_digest)
        elif known != self._ring_digest:
            raise StoreRefused(
                "cluster.members, cluster.n or cluster.partitions differ from those the data was stored under; "
                "restore the former settings, and add members or copies with `dynafs ring stage`"
            )

    async def stop(self) -> None:
        """Finish running requests and close everything. Safe after a failed start."""
        await self._close("prompt", "http")
        if hasattr(self, "listener"):
            timeouts = self.settings.timeouts
            await self.services.committer.finish(min(timeouts.shutdown_s, self.limits.forwarding_s))
            await self.listener.dismiss_callers(min(timeouts.shutdown_s, timeouts.ping_timeout_s))
        await self._close("own_address", "discovery", "gossip", "listener", "services", "webhooks", "pool")
        await self._close("ring_file", "store")
        log.info("node.stopped")

    async def _close(self, *parts: str) -> None:
        for part in parts:
            service = getattr(self, part, None)
            if service is not None:
                await service.close()
                delattr(self, part)

    def _names(self) -> dict[str, object]:
        """Return the names that a prompt starts with."""
        services = self.services
        return {
            "node": self,
            "settings": self.settings,
            "services": services,
            "store": self.store,
            "peers": self.pool,
            "ring": services.ring,
            "jobs": services.jobs.by_name,
            "ask": services.cluster.call,
        }


def __getattr__(name: str) -> Any:
    """Keep `serve` and `named` importable from here, as in the first release. Lazy: `runtime` imports this module."""
    if name in ("serve", "named"):
        return getattr(importlib.import_module("dynafs.runtime"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
