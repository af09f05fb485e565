"""`dynafs serve --join`: redeem a join token once, and keep what it grants in the data directory.

The node key is stored before the token is sent, because only that key can retry. The seeds are stored last: they mark
the join as complete.
"""

import hmac
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from dynafs.config import Settings, is_loopback_host, split_address
from dynafs.config.interfaces import own_ip_towards
from dynafs.config.obstacles import exposure_cure, reason_of
from dynafs.config.path_checks import exists, is_dir, lexists
from dynafs.config.secret_files import is_exposed
from dynafs.config.user_files import read_text, user_path
from dynafs.core.wire.identity import Identity
from dynafs.core.wire.join import Grant, JoinToken, NewcomerExchange, token_key
from dynafs.errors import JoinRefused
from dynafs.launch.managed import ACCESS_KEY_FILE, JOIN_FILE, SECRET_FILE, TOKEN_FILE, ManagedDirectory
from dynafs.local.peers.joining import redeem, unreachable
from dynafs.local.storage.directory import KEY_FILE, KEY_SIZE_BYTES, read_node_key, write_durably


class Enrollment:
    """The join of one data directory. Methods raise JoinRefused, StoreRefused and OSError."""

    def __init__(self, managed: ManagedDirectory, option: str | None) -> None:
        """Read the join token. Nothing is written until `complete` is called.

        option: the value of --join, which is a token or @FILE, or None if it was not given.
        """
        self._managed = managed
        self._token = None if option is None else self._read(option)
        if option is None and not self._has_cluster and exists(managed.path / JOIN_FILE):
            raise JoinRefused(f"the join of {managed.data} was interrupted; run the command with --join again")

    @property
    def pending(self) -> JoinToken | None:
        """The token, if it has yet to be redeemed."""
        return None if self._has_cluster else self._token

    def check(self, settings: Settings) -> None:
        """Refuse a token of another cluster than the one that the directory or the settings name."""
        token = self._token
        managed = self._managed
        cluster = settings.cluster
        if token is None:
            return
        is_foreign = not hmac.compare_digest(token.key, token_key(cluster.secret, token.id))
        if self._has_cluster:
            # The token that it joined with stays acceptable after the secret has been replaced.
            if is_foreign and managed.read_json(JOIN_FILE, bytes) != token.id:
                raise JoinRefused(
                    f"{managed.data} belongs to another cluster than the join token; use an empty directory to join, "
                    "or leave out the token"
                )
        elif cluster.members:
            raise JoinRefused("cluster.members founds a cluster, and a join token joins one; remove one of the two")
        elif is_foreign and cluster.secret_file != str(managed.path / SECRET_FILE):
            raise JoinRefused("the join token belongs to another cluster than cluster.secret; remove that setting")

    def complete(self, settings: Settings) -> None:
        """Redeem a pending token for the node with these settings."""
        managed = self._managed
        key_file = managed.data / KEY_FILE
        join_file = managed.path / JOIN_FILE
        with _undone_if_refused(key_file, join_file, *join_file.parents), managed.locked():
            if (token := self.pending) is None:
                return
            if not exists(join_file):
                managed.write_json(JOIN_FILE, token.id)
            if not lexists(key_file):
                write_durably(key_file, os.urandom(KEY_SIZE_BYTES))
            # Before the token is spent on a secret that the start would refuse to read.
            if is_exposed(key_file):
                raise JoinRefused(f"every user of this machine can read {key_file}; {exposure_cure(key_file)}")
            identity = Identity(read_node_key(key_file))
            try:
                grant = redeem(token, NewcomerExchange(token, settings.node.name, identity, os.urandom(KEY_SIZE_BYTES)))
            except OSError as error:
                reason = error.strerror or error
                raise OSError(f"the join at {token.address} was interrupted ({reason}); run it again") from None
            self._store(token, grant, settings)

    def _store(self, token: JoinToken, grant: Grant, settings: Settings) -> None:
        managed = self._managed
        node = settings.node
        managed.write(SECRET_FILE, grant.secret)
        if grant.http_token:
            managed.write(TOKEN_FILE, grant.http_token)
        managed.adopt_authority(grant.authority)
        managed.write_json(JOIN_FILE, token.id)
        (managed.path / ACCESS_KEY_FILE).unlink(missing_ok=True)  # of an interrupted start as a founder
        managed.keep(
            {
                "node": {"name": node.name, "advertise": split_address(node.advertise)[0]},
                "cluster": {**grant.cluster, "id": grant.cluster_id, "seeds": grant.seeds},
            }
        )

    @property
    def _has_cluster(self) -> bool:
        return self._managed.has_data or "seeds" in self._managed.kept().get("cluster", {})

    def _read(self, option: str) -> JoinToken | None:
        try:
            return JoinToken.decode(read_text(user_path(option[1:])) if option.startswith("@") else option)
        except OSError as error:
            if self._has_cluster:
                return None  # the file of a used token may well be deleted
            raise JoinRefused(f"the file of the join token cannot be read: {reason_of(error)}") from None


def host_towards(token: JoinToken) -> str:
    """Return this machine's address on the route to a token's issuer, without sending anything. Raises JoinRefused."""
    host, _ = split_address(token.address)
    try:
        own = own_ip_towards(host)
    except OSError as error:
        raise unreachable(token, error) from None
    # The issuer is on this machine, whose own name may resolve to a loopback address here but not elsewhere.
    return host if is_loopback_host(own) else own


@contextmanager
def _undone_if_refused(*paths: Path) -> Iterator[None]:
    """After JoinRefused, remove those of the files and empty directories that did not exist before."""
    new = [path for path in paths if not lexists(path)]
    try:
        yield
    except JoinRefused:
        for path in new:
            with suppress(OSError):
                (path.rmdir if is_dir(path) else path.unlink)()
        raise
