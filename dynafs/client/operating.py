"""Requests of operators: the ring, nodes, jobs, hints, the census."""

import asyncio
from collections.abc import Callable, Mapping

import msgspec

from dynafs.api.operating.clocks import DateConfirmation, TodaysDate
from dynafs.api.operating.encryption import (
    BucketEncryption,
    BucketEncryptionChoice,
    EncryptionChoice,
    EncryptionStatus,
    GiveUpPlan,
    LostKeys,
    SavedKey,
    UnreadableFiles,
)
from dynafs.api.operating.healing import Healing, HealingChoice, OutNode
from dynafs.api.operating.jobs import Census, Hints, Jobs, JobStatus
from dynafs.api.operating.join_tokens import LIFETIME_S, IssuedJoinToken, NewJoinToken
from dynafs.api.operating.losses import LostObjects
from dynafs.api.operating.nodes import MachineAction, NodeAction, RestartCheck, Throttle
from dynafs.api.operating.orphans import OrphanRemoval, Orphans
from dynafs.api.operating.placement import Explanation, Places
from dynafs.api.operating.reclaim import Reclaim
from dynafs.api.operating.ring import Ring, RingHistory, RingPlan, RingStatus, RingTransfers
from dynafs.api.operating.ring_changes import ExpelledNode, RingChange, RingCommit, TrustedNode
from dynafs.api.operating.ring_keys import RingKeys
from dynafs.api.operating.ring_recovery import ChosenRing, RecoveryCommit, RecoveryNodes, RecoveryPlan, RingChoice
from dynafs.api.operating.space import Space
from dynafs.api.operating.status import ClusterStatus
from dynafs.api.spec import Spec, SpecChange, SpecOutcome
from dynafs.client.requests.connection import Connection, encoded
from dynafs.client.requests.urls import quoted, quoted_name
from dynafs.errors import AnswerUnexpected

_RECLAIM_POLL_S = 0.25


class OperatorCalls(Connection):
    """All requests except those that read and write files. Each raises DynafsError as `request` does."""

    async def export_spec(self, *, with_secrets: bool = False) -> Spec:
        """Return a spec of all buckets and access keys.

        with_secrets: include the secrets, which requires the node's http.token.
        """
        if with_secrets:
            return await self.json("POST", "/v1/spec/secrets", Spec)
        return await self.json("GET", "/v1/spec", Spec)

    async def apply_spec(self, spec: Spec, *, dry_run: bool = False, prune: bool = False) -> SpecOutcome:
        """Make buckets and access keys match a spec.

        An invalid spec changes nothing, and the error's evidence lists all its `problems`.

        prune: also remove what the spec omits. See `Spec.format` for the exceptions.
        """
        query = {"dry_run": "true" if dry_run else "", "prune": "true" if prune else ""}
        changes: list[SpecChange] = []
        while True:
            outcome = await self.json("POST", "/v1/spec", SpecOutcome, data=encoded(spec), query=query)
            changes += outcome.changes
            if outcome.is_complete:
                return msgspec.structs.replace(outcome, changes=changes)

    async def ring(self) -> Ring:
        """Return the members of the ring and their shares."""
        return await self.json("GET", "/v1/ring", Ring)

    async def ring_plan(self) -> RingPlan:
        """Return the plan for the staged changes of the ring."""
        return await self.json("GET", "/v1/ring/plan", RingPlan)

    async def stage(self, change: RingChange | None = None, **fields: object) -> RingPlan:
        """Stage one more change of the ring; return the plan for all staged changes.

        Pass a struct, `stage(Leave("n3"))`, or its JSON fields, `stage(kind="leave", node="n3")`.
        """
        if change is not None and fields:
            raise TypeError("stage() takes a change or its fields, not both")
        return await self.json("POST", "/v1/ring/stage", RingPlan, data=encoded(change or fields))

    async def clear_staged(self) -> RingPlan:
        """Discard all staged changes; return the plan without them."""
        return await self.json("POST", "/v1/ring/clear", RingPlan)

    async def commit_ring(self, plan_hash: str, *, force: bool = False) -> RingTransfers:
        """Start to move to the ring of this plan, and return the progress.

        force: start even if the plan reports a shortage of space. The disks may then fill up to the hard mark.
        """
        return await self.json("POST", "/v1/ring/commit", RingTransfers, data=encoded(RingCommit(plan_hash, force)))

    async def cancel_ring(self) -> RingTransfers:
        """Cancel a change of the ring, unless reads already use the new one; return the progress."""
        return await self.json("POST", "/v1/ring/cancel", RingTransfers)

    async def healing(self) -> Healing:
        """Return whether the cluster heals by itself, and the members that are out or returning."""
        return await self.json("GET", "/v1/ring/healing", Healing)

    async def set_healing(self, *, is_on: bool) -> Healing:
        """Choose whether absent members go out, and have their data rebuilt, by themselves."""
        return await self.json("PUT", "/v1/ring/healing", Healing, data=encoded(HealingChoice(is_on)))

    async def confirm_date(self, date: str) -> DateConfirmation:
        """Confirm to the nodes whose clocks went back that their clocks are now right.

        date: today's date in UTC, such as "2026-12-24".
        """
        return await self.json("POST", "/v1/cluster/confirm-date", DateConfirmation, data=encoded(TodaysDate(date)))

    async def reclaim_space(
        self, on_progress: Callable[[Reclaim], None] | None = None, *, empty_trash: bool = False
    ) -> Reclaim:
        """Free deleted data on all nodes now, and return when they have finished.

        The result's `is_complete` is false if something was in the way, such as a member that is down.

        on_progress: called repeatedly with the current state while the nodes are working.
        empty_trash: first erase the trash of all buckets permanently.
        """
        query = {"empty_trash": "true"} if empty_trash else None
        found = await self.json("POST", "/v1/space/reclaim", Reclaim, statuses=(202,), query=query)
        return await self._follow_reclaim(found, on_progress)

    async def orphans(self) -> Orphans:
        """Return the data that no object lists and nobody deleted."""
        return await self.json("GET", "/v1/space/orphans", Orphans)

    async def free_orphans(self, preview: str, on_progress: Callable[[Reclaim], None] | None = None) -> Reclaim:
        """Free space as `reclaim_space` does, and also delete orphans permanently.

        preview: the value of that name in the result of `orphans`.
        """
        body = encoded(OrphanRemoval(preview))
        found = await self.json("POST", "/v1/space/orphans/free", Reclaim, data=body, statuses=(202,))
        return await self._follow_reclaim(found, on_progress)

    async def _follow_reclaim(self, found: Reclaim, on_progress: Callable[[Reclaim], None] | None) -> Reclaim:
        while found.is_running:
            if on_progress is not None:
                on_progress(found)
            await asyncio.sleep(_RECLAIM_POLL_S)
            found = await self.json("GET", "/v1/space/reclaim", Reclaim)
        return found

    async def put_node_out(self, node: str) -> Healing:
        """Stop waiting for a node or a machine that is down. It returns by itself."""
        return await self.json("POST", "/v1/ring/out", Healing, data=encoded(OutNode(node)))

    async def encryption(self) -> EncryptionStatus:
        """Return whether server-side encryption is on, and which members have the master key."""
        return await self.json("GET", "/v1/encryption", EncryptionStatus)

    async def turn_on_encryption(self, fingerprint: str, *, for_all: bool | None = None) -> EncryptionStatus:
        """Turn on server-side encryption permanently.

        fingerprint: the master key's fingerprint, which confirms that a copy of the key has been saved.
        for_all: whether every bucket encrypts new files. None leaves this unchanged.
        """
        choice = EncryptionChoice(fingerprint, for_all)
        return await self.json("PUT", "/v1/encryption", EncryptionStatus, data=encoded(choice))

    async def rotate_encryption(self, fingerprint: str) -> EncryptionStatus:
        """Move to the master key with this fingerprint, which the nodes have beside the previous one."""
        return await self.json("POST", "/v1/encryption/rotate", EncryptionStatus, data=encoded(SavedKey(fingerprint)))

    async def plan_give_up(self) -> GiveUpPlan:
        """Return which master keys no member has, and count all files that need them. It lists every bucket."""
        buckets: dict[str, UnreadableFiles] = {}
        after = ""
        while True:
            step = await self.json("GET", "/v1/encryption/give-up", GiveUpPlan, query={"after": after})
            for bucket, counted in step.buckets.items():
                buckets[bucket] = counted.plus(buckets.get(bucket, UnreadableFiles()))
            if step.after is None:
                return msgspec.structs.replace(step, buckets=buckets)
            after = step.after

    async def give_up_master_keys(self, lost: list[str], fingerprint: str) -> EncryptionStatus:
        """Declare the master keys that `plan_give_up` has named to be lost.

        fingerprint: the fingerprint of the nodes' new key, which confirms that a copy has been saved. Leave it empty if
            they have no key, which turns encryption off.
        """
        keys = LostKeys(fingerprint, lost)
        return await self.json("POST", "/v1/encryption/give-up", EncryptionStatus, data=encoded(keys))

    async def bucket_encryption(self, bucket: str) -> BucketEncryption:
        """Return whether a bucket encrypts all new files."""
        return await self.json("GET", f"/v1/buckets/{quoted(bucket, 'bucket')}/encryption", BucketEncryption)

    async def set_bucket_encryption(self, bucket: str, *, is_on: bool) -> BucketEncryption:
        """Set whether a bucket encrypts all new files. This takes five seconds, after which every node complies."""
        path = f"/v1/buckets/{quoted(bucket, 'bucket')}/encryption"
        return await self.json("PUT", path, BucketEncryption, data=encoded(BucketEncryptionChoice(is_on)))

    async def expel_node(self, node: str) -> RingKeys:
        """Make the cluster refuse a node, though it has the secret; return the keys of the others."""
        return await self.json("POST", "/v1/ring/expel", RingKeys, data=encoded(ExpelledNode(node)))

    async def trust_node(self, node: str, fingerprint: str) -> RingKeys:
        """Make the cluster accept the key that a node presents, by its fingerprint; return all keys."""
        return await self.json("POST", "/v1/ring/trust", RingKeys, data=encoded(TrustedNode(node, fingerprint)))

    async def issue_join_token(self, lasts_s: int = LIFETIME_S, replaces: str | None = None) -> IssuedJoinToken:
        """Return a single-use token for `dynafs serve --join`.

        replaces: a member that has lost its disk, and whose place the joining node takes.
        """
        body = encoded(NewJoinToken(lasts_s, replaces))
        return await self.json("POST", "/v1/join-tokens", IssuedJoinToken, data=body, statuses=(201,))

    async def recovery_plan(self, nodes: Mapping[str, str]) -> RecoveryPlan:
        """Return what a recovery of the ring would do.

        nodes: the HOST:PORT of each new node, by name. An empty address is looked up.
        """
        body = encoded(RecoveryNodes(dict(nodes)))
        return await self.json("POST", "/v1/ring/recovery-plan", RecoveryPlan, data=body)

    async def recover_ring(self, nodes: Mapping[str, str], plan_hash: str) -> RecoveryPlan:
        """Expel the lost members of this plan, and build a new ring from the survivors and these nodes."""
        body = encoded(RecoveryCommit(plan_hash, dict(nodes)))
        return await self.json("POST", "/v1/ring/recover", RecoveryPlan, data=body)

    async def choose_ring(self, node: str) -> ChosenRing:
        """End a split of the ring with the members, weights and copies of this node's side."""
        return await self.json("POST", "/v1/ring/choose", ChosenRing, data=encoded(RingChoice(node)))

    async def status(self) -> ClusterStatus:
        """Return whether the cluster's data is safe, what it survives, and what to do next."""
        return await self.json("GET", "/v1/status", ClusterStatus)

    async def space(self) -> Space:
        """Return what takes the space of the data directories, and what frees it."""
        return await self.json("GET", "/v1/space", Space)

    async def ring_status(self) -> RingStatus:
        """Return the status of every member, and the problems that need an operator."""
        return await self.json("GET", "/v1/ring/status", RingStatus)

    async def ring_history(self) -> RingHistory:
        """Return the rings that the node has seen, the oldest first."""
        return await self.json("GET", "/v1/ring/history", RingHistory)

    async def transfers(self) -> RingTransfers:
        """Return the progress of a change of the ring."""
        return await self.json("GET", "/v1/ring/transfers", RingTransfers)

    async def locate(self, bucket: str, path: str) -> Places:
        """Return the replica nodes and fallbacks of a file, whether or not it exists."""
        return await self.json("GET", f"/v1/ring/locate/{quoted_name(bucket, path)}", Places)

    async def act_on_node(self, node: str, action: str, *, for_restart: bool | str = False, **query: str) -> NodeAction:
        """Drain, resume or restart a node.

        for_restart: announce that the drained node will return within a minute, with its data.
        query: further query parameters, such as force="true" to restart even if requests fail meanwhile.
        """
        path = f"/v1/nodes/{quoted(node, 'node')}/{quoted(action, 'action')}"
        if for_restart:
            query["for_restart"] = for_restart if isinstance(for_restart, str) else "true"
        return await self.json("POST", path, NodeAction, query=query, statuses=(202,))

    async def act_on_machine(
        self, machine: str, action: str, *, for_restart: bool = False, **query: str
    ) -> MachineAction:
        """Drain, resume or restart all nodes of a machine that are up; see `act_on_node`."""
        path = f"/v1/machines/{quoted(machine, 'machine')}/{quoted(action, 'action')}"
        query |= {"for_restart": "true"} if for_restart else {}
        return await self.json("POST", path, MachineAction, query=query, statuses=(202,))

    async def check_restart(self, node: str) -> RestartCheck:
        """Return whether the version installed on a node accepts its settings, data and peers. Stops nothing."""
        return await self.json("GET", f"/v1/nodes/{quoted(node, 'node')}/restart-check", RestartCheck)

    async def throttle_ring(self, bytes_per_s_max: int) -> Throttle:
        """Limit the rate at which each node fetches data while the ring changes; 0 removes the limit."""
        query = {"bytes_per_s_max": str(bytes_per_s_max)}
        return await self.json("POST", "/v1/ring/throttle", Throttle, query=query)

    async def jobs(self, node: str = "") -> Jobs:
        """Return the background jobs of a node, by default of the one that answers."""
        return await self.json("GET", "/v1/jobs", Jobs, query={"node": node})

    async def job(self, name: str, node: str = "") -> JobStatus:
        """Return the status of one background job. Raises AnswerUnexpected when the node has none of that name."""
        for status in (await self.jobs(node)).jobs:
            if status.name == name:
                return status
        raise AnswerUnexpected(f"unexpected response from {self.url}: it has no job named {name}", url=self.url)

    async def act_on_job(self, name: str, action: str, **query: str | int | None) -> JobStatus:
        """Start, pause, resume or limit a background job, and return its status.

        query: the route's parameters, such as `deep` for a census and `bytes_per_s_max` for a limit.
        """
        path = f"/v1/jobs/{quoted(name, 'name')}/{quoted(action, 'action')}"
        texts = {key: _query_value(value) for key, value in query.items()}
        return await self.json("POST", path, JobStatus, query=texts, statuses=(202,))

    async def limit_job(self, name: str, bytes_per_s_max: int) -> JobStatus:
        """Limit the rate of a background job; 0 restores its own limit. Return its status."""
        return await self.act_on_job(name, "limit", bytes_per_s_max=bytes_per_s_max)

    async def start_census(self, *, deep: bool = False) -> JobStatus:
        """Start a census, and return the status of its job.

        deep: also read and verify every chunk.
        """
        return await self.act_on_job("census", "start", deep=bool(deep))

    async def census(self, node: str = "") -> Census:
        """Return the result of a node's latest census, by default of the one that answers."""
        return await self.json("GET", f"/v1/nodes/{quoted(node, 'node')}/census" if node else "/v1/census", Census)

    async def lost_objects(self, *, after: str = "", limit: int = 1000) -> LostObjects:
        """Take one step of the search for versions whose contents no node has intact.

        after: the position that the previous step has returned, or empty to begin.
        """
        return await self.json("GET", "/v1/lost", LostObjects, query={"after": after, "limit": str(limit)})

    async def accept_lost_objects(self, *, after: str = "", limit: int = 1000) -> LostObjects:
        """Like `lost_objects`, and end the report of the versions that it finds. They keep their metadata and locks."""
        return await self.json("POST", "/v1/lost/accept", LostObjects, query={"after": after, "limit": str(limit)})

    async def hints(self) -> Hints:
        """Return the hints that all nodes store for others."""
        return await self.json("GET", "/v1/hints", Hints)

    async def explain(self, bucket: str, path: str, version_id: str | None = None) -> Explanation:
        """Return what every node holds of a file or one of its versions, and what repair does next."""
        query = None if version_id is None else {"version_id": version_id}
        return await self.json("GET", f"/v1/explain/{quoted_name(bucket, path)}", Explanation, query=query)


def _query_value(value: str | int | None) -> str:
    """Return the text of a query parameter; empty, which omits it, for None and False."""
    if value is None or isinstance(value, bool):
        return "true" if value else ""
    return str(value)
