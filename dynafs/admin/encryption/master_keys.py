"""Which master keys the store keys need, which nodes have them, and what `dynafs status` says about that."""

from collections.abc import Collection, Mapping

from dynafs.admin.survey.node_status import NodeReport
from dynafs.api.operating.encryption import EncryptionStatus, NodeMasterKey, OtherMasterKey
from dynafs.api.operating.status import Problem
from dynafs.config import EncryptionSettings
from dynafs.config.master_key import key_fingerprint
from dynafs.core.ring.store_keys import StoreKeys
from dynafs.core.wire.messages.ring import MasterKeyStatus
from dynafs.errors.names import by_name, in_order, name_list
from dynafs.objects.catalog.keyring import Keyring

GIVE_KEY = "set encryption.master_key_file on {nodes} and restart; for a node that gets no key, encryption.is_keyless"
_IF_LOST = "if that key is lost, run `dynafs encryption give-up`"


def master_key_status(keyring: Keyring, settings: EncryptionSettings) -> MasterKeyStatus:
    """Return what a node tells its peers about its master keys."""
    fingerprints = [*map(key_fingerprint, keyring.master_keys), "", ""]
    present, previous = fingerprints[:2]
    return MasterKeyStatus(present, previous, settings.is_keyless)


class MasterKeys:
    """The master keys of a cluster, by their fingerprints, as one survey found them."""

    def __init__(self, reports: Mapping[str, NodeReport], stored: StoreKeys) -> None:
        self.reports = reports
        self.stored = stored
        #: {master key: ids of the store keys that it wraps, in the ring state or among a node's kept keys}
        self.ids: dict[str, set[int]] = {}
        for one in stored.sets:
            if one.ids:
                self.ids.setdefault(one.fingerprint, set()).update(one.ids)
        for report in reports.values():
            for fingerprint, last_id in report.status.master_key.kept:
                self.ids.setdefault(fingerprint, set()).update(range(1, last_id + 1))

    def of_members(self, out: Collection[str]) -> dict[str, MasterKeyStatus]:
        """Return the keys of each member that is not out."""
        return {node: report.status.master_key for node, report in self.reports.items() if node not in out}

    def holders(self, fingerprint: str) -> list[str]:
        """Return the nodes that answer and have a master key."""
        keys = {node: report.status.master_key for node, report in sorted(self.reports.items())}
        return [node for node, key in keys.items() if fingerprint in (key.present, key.previous)]

    @property
    def lost(self) -> list[str]:
        """The keys that are needed, that no node has, and that were not given up yet."""
        return [one for one in sorted(self.ids) if one not in self.stored.given_up and not self.holders(one)]

    def ids_of(self, fingerprints: Collection[str]) -> set[int]:
        """Return the ids of the store keys that some master keys wrap."""
        return {key_id for one in fingerprints for key_id in self.ids[one]}

    def status(self) -> EncryptionStatus:
        """Return the state of the cluster's keys, and of each member's."""
        stored = self.stored
        return EncryptionStatus(
            is_on=stored.current_id > 0,
            is_for_all=stored.is_for_all,
            fingerprint=stored.fingerprint,
            store_keys=len(stored.wrapped),
            is_unfinished=stored.is_pending,
            nodes=[
                NodeMasterKey(node, self._state(node), one.status.master_key.present)
                for node, one in by_name(self.reports)
            ],
            other_keys=self._others(),
            is_giving_up=stored.is_giving_up,
        )

    def _others(self) -> list[OtherMasterKey]:
        others = sorted(self.ids.keys() - {self.stored.fingerprint})
        return [OtherMasterKey(one, one in self.stored.given_up, self.holders(one)) for one in others]

    def _state(self, node: str) -> str:
        report = self.reports[node]
        key = report.status.master_key
        if not key.present:
            return "down" if report.problem else "keyless" if key.is_keyless else "missing"
        if self.stored.fingerprint in ("", key.present):
            return "ok"
        return "rotating" if self.stored.fingerprint == key.previous else "wrong"

    def problems(self) -> list[Problem]:
        """Return what `dynafs status` says. `ring check` does not, because a rolling restart is the remedy."""
        others = [self._problem_of_other(one) for one in self._others() if one.nodes or not one.is_given_up]
        return [*self._problems_of_new_files(), *others]

    def _problems_of_new_files(self) -> list[Problem]:
        stored = self.stored
        if stored.is_giving_up:
            text = "giving up a master key was interrupted, so no encrypted object can be written"
            return [Problem("unavailable", text, "run `dynafs encryption give-up` again")]
        start = f"start a node with master key {stored.fingerprint} in encryption.master_key_file"
        if not stored.current_id:
            again = "run `dynafs encryption on` again"
            action = again if self.holders(stored.fingerprint) else f"{start} and {again}; {_IF_LOST}"
            return [Problem("warning", "turning on encryption was interrupted", action)] if stored.is_pending else []
        if not self.holders(stored.fingerprint):
            return [
                Problem("unavailable", "no running node can read or write encrypted objects", f"{start}; {_IF_LOST}")
            ]
        states = {node: self._state(node) for node in in_order(self.reports)}
        found = []
        for state in ("missing", "wrong"):
            if nodes := name_list(node for node in states if states[node] == state):
                text = f"the master key is {state} on {nodes}: encrypted objects need key {stored.fingerprint}"
                found.append(Problem("warning", f"{text}, and get 503", GIVE_KEY.format(nodes=nodes)))
        if stored.is_pending or "rotating" in states.values():
            action = "when all nodes have the new key, run `dynafs encryption rotate`"
            found.append(Problem("warning", "the rotation of the master key is not finished", action))
        return found

    def _problem_of_other(self, key: OtherMasterKey) -> Problem:
        text = f"some encrypted files need master key {key.fingerprint}"
        finish = "`dynafs encryption rotate`" if self.stored.current_id else "`dynafs encryption on`"
        action = f"restart all nodes with it in encryption.master_key_previous_file, and run {finish}"
        if key.nodes:
            return Problem("warning", f"{text}, which is on {name_list(key.nodes)}", action)
        return Problem("warning", f"{text}, which no running node has", f"{action}; {_IF_LOST}")
