"""Turns server-side encryption on, and rotates its keys.

Both take two ring states. The first wraps all store keys with the present master key and adds one. The second puts that
key to use, after all members have stored the first: so any survivor of a recovery can open the files that it holds.
Each state opens every file, and after a crash the same command finishes the work.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from dynafs.api.operating.encryption import EncryptionStatus, NodeMasterKey
from dynafs.api.operating.status import Problem
from dynafs.catalog.all_members import BRING_BACK, check_all_upgraded, drain_all_members
from dynafs.catalog.keyring import Keyring
from dynafs.config import EncryptionSettings
from dynafs.config.master_key import key_fingerprint
from dynafs.errors import ChangeRefused, NotSafe, RequestInvalid
from dynafs.files.seal import KEY_SIZE_BYTES, SALT_SIZE_BYTES
from dynafs.files.sealing import wrap_key
from dynafs.membership import RingConsensus
from dynafs.membership.cluster import Cluster
from dynafs.operations.node_status import NodeReport, StatusSurvey
from dynafs.ports import Clock
from dynafs.rebalance.policy_survey import PolicySurvey
from dynafs.ring.store_keys import StoreKeys
from dynafs.ring.transition import RingState
from dynafs.wire.messages.ring import MasterKeyStatus
from dynafs.wire.ring import WIRE_7_SINCE

#: Every rotation adds a key to the ring state.
STORE_KEYS_MAX = 1000
_GIVE_KEY = "set encryption.master_key_file on {nodes} and restart; for a node that gets no key, encryption.is_keyless"


class EncryptionControl:
    """What `dynafs encryption` does. Changes raise NotSafe, RequestInvalid, ChangeRefused and RingUndecided."""

    def __init__(
        self,
        cluster: Cluster,
        consensus: RingConsensus,
        keyring: Keyring,
        surveyor: StatusSurvey,
        policies: PolicySurvey,
        clock: Clock,
    ) -> None:
        self._cluster, self._consensus, self._keyring = cluster, consensus, keyring
        self._surveyor, self._policies, self._clock = surveyor, policies, clock

    async def status(self) -> EncryptionStatus:
        """Return the state of the cluster's keys, and of each member's."""
        reports, stored = await self._surveyor.ask(), self._keyring.stored
        return EncryptionStatus(
            self._keyring.is_on,
            stored.is_for_all,
            stored.fingerprint,
            len(stored.wrapped),
            stored.is_pending,
            [NodeMasterKey(node, _state_of(one, stored), one.master_key.present) for node, one in reports.items()],
        )

    async def turn_on(self, saved: str, *, for_all: bool | None = None) -> None:
        """Allow encrypted files. saved: fingerprint of the operator's copy. for_all: None leaves that as it is."""
        doing = "turning on encryption"
        await self._check_members(doing)
        key_id, in_use = self._keyring.stored.current_id, self._keyring.stored.fingerprint
        if not key_id:
            await self._check_absent(doing)
            key_id = await self._add_key(saved, doing)
        elif saved != in_use:
            raise RequestInvalid("fingerprint", f"the saved key is not {in_use}, the master key in use")
        await self._use(key_id, doing, for_all=for_all)

    async def rotate(self, saved: str) -> None:
        """Wrap all store keys with the present master key, and use a new one for new files. Raises NotSupported."""
        doing = "rotating the keys"
        await self._check_members(doing)
        self._keyring.check_on()
        await self._use(await self._add_key(saved, doing), doing, for_all=None)

    async def _check_members(self, doing: str) -> None:
        check_all_upgraded(self._cluster, doing, "encryption", WIRE_7_SINCE)
        # A member counts as up for some seconds after it fails. This also fetches the newest ring state.
        await drain_all_members(self._cluster, doing, "")

    async def _check_absent(self, doing: str) -> None:
        """A member that is out may only be cut off, and confirm plain writes for which it needs no majority."""
        view = self._cluster.view
        for bucket, quorum in (await self._policies.by_bucket()).items() if view.out else ():
            if quorum.is_available or quorum.at(view.n).w <= min(len(view.out), view.n // 2):
                out = ", ".join(sorted(view.out))
                raise NotSafe(doing, [f"{out} is out, and could store plain files in bucket {bucket}; {BRING_BACK}"])

    async def _add_key(self, saved: str, doing: str) -> int:
        """Return the id of a new key that all members have stored."""
        await self._check_master_keys(saved, doing)
        state = await self._consensus.amend(partial(self._with_new_key, doing))
        await drain_all_members(self._cluster, doing, "")
        return len(state.store_keys.wrapped)

    async def _check_master_keys(self, saved: str, doing: str) -> None:
        """Refuse a change after which the operator or a member could not open the store keys."""
        me, stored = self._cluster.me, self._keyring.stored
        own = [key_fingerprint(key) for key in self._keyring.master_keys]
        if not own:
            advice = "set encryption.master_key_file and restart it, or send this to a node that has the key"
            raise ChangeRefused(doing, f"{me} has no master key; {advice}")
        if saved != own[0]:
            raise RequestInvalid("fingerprint", f"the saved key is not {own[0]}, the master key that {me} started with")
        if stored.wrapped and stored.fingerprint not in own:
            advice = "set it as encryption.master_key_previous_file and restart"
            raise ChangeRefused(doing, f"{me} lacks master key {stored.fingerprint}, which is in use; {advice}")
        reports = await self._surveyor.ask(among=self._cluster.required)
        lacking = [node for node, one in reports.items() if one.master_key.present != saved]
        if nodes := ", ".join(node for node in lacking if not reports[node].master_key.is_keyless):
            raise NotSafe(doing, [f"not all members have master key {saved}", _GIVE_KEY.format(nodes=nodes)])

    def _with_new_key(self, doing: str, state: RingState) -> RingState:
        check_all_upgraded(self._cluster, doing, "encryption", WIRE_7_SINCE)
        stored, master_key = state.store_keys, self._keyring.master_keys[0]
        fingerprint = key_fingerprint(master_key)
        keys = [self._keyring.find(place + 1) for place in range(len(stored.wrapped))]
        if not (stored.is_pending and stored.fingerprint == fingerprint):
            keys.append(self._clock.random_bytes(KEY_SIZE_BYTES))
        if len(keys) > STORE_KEYS_MAX:
            raise ChangeRefused(doing, f"a cluster keeps at most {STORE_KEYS_MAX} store keys")
        salts = [self._clock.random_bytes(SALT_SIZE_BYTES) for _ in keys]
        wrapped = tuple((salt, wrap_key(key, master_key, salt)) for salt, key in zip(salts, keys, strict=True))
        return state.with_store_keys(replace(stored, wrapped=wrapped, fingerprint=fingerprint))

    async def _use(self, key_id: int, doing: str, *, for_all: bool | None) -> None:
        def step(state: RingState) -> RingState:
            stored = state.store_keys if for_all is None else replace(state.store_keys, is_for_all=for_all)
            return state.with_store_keys(replace(stored, current_id=max(stored.current_id, key_id)))

        await self._consensus.amend(step)
        await drain_all_members(self._cluster, doing, "")


def master_key_status(keyring: Keyring, settings: EncryptionSettings) -> MasterKeyStatus:
    """Return what a node tells its peers about its master keys."""
    present, previous, *_ = *map(key_fingerprint, keyring.master_keys), "", ""
    return MasterKeyStatus(present, previous, settings.is_keyless)


def _state_of(report: NodeReport, stored: StoreKeys) -> str:
    key = report.master_key
    if not key.present:
        return "down" if report.problem else "keyless" if key.is_keyless else "missing"
    if stored.fingerprint in ("", key.present):
        return "ok"
    return "rotating" if stored.fingerprint == key.previous else "wrong"


def encryption_problems(reports: Mapping[str, NodeReport], stored: StoreKeys) -> list[Problem]:
    """Return what `dynafs status` says. `ring check` does not, because a rolling restart is the remedy."""
    if not stored.current_id:
        text = "turning on encryption was interrupted"
        return [Problem("warning", text, "run `dynafs encryption on` again")] if stored.is_pending else []
    states, found = {node: _state_of(one, stored) for node, one in sorted(reports.items())}, []
    for state in ("missing", "wrong"):
        if nodes := ", ".join(node for node in states if states[node] == state):
            text = f"the master key is {state} on {nodes}: encrypted files need key {stored.fingerprint}, and get 503"
            found.append(Problem("warning", text, _GIVE_KEY.format(nodes=nodes)))
    if not {"ok", "rotating"}.intersection(states.values()):
        action = f"start a node with master key {stored.fingerprint} in encryption.master_key_file"
        found.append(Problem("unavailable", "no running node can read or write encrypted files", action))
    elif stored.is_pending or "rotating" in states.values():
        action = "when all nodes have the new key, run `dynafs encryption rotate`"
        found.append(Problem("warning", "the rotation of the master key is not finished", action))
    return found
