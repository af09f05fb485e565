"""pgBackRest: a PostgreSQL of the test's own is backed up, deleted, restored and compared."""

import os
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tools.stress.clients.client import Client
from tools.stress.clients.shell import ClientFailed, Shell, blocks

#: No TCP port: the only way in is a socket in the test's folder.
CREATE = """
initdb --no-sync --auth=trust
echo "listen_addresses = ''" >> "$PGDATA/postgresql.conf"
echo "unix_socket_directories = '$PGHOST'" >> "$PGDATA/postgresql.conf"
pg_ctl start --log postgres.log
psql -c 'CREATE TABLE readings (id serial, value uuid DEFAULT gen_random_uuid())'
"""
INSERT = "psql -c 'INSERT INTO readings SELECT FROM generate_series(1, {})'"
DIGEST = "psql -Atc \"SELECT count(*), md5(string_agg(value::text, '' ORDER BY id)) FROM readings\""
AWAIT_RECOVERY = "until [ $(psql -Atc 'SELECT pg_is_in_recovery()') = f ]; do sleep 0.1; done"
#: Enough for a multipart upload after compression.
ROWS = 400_000


def test(shell: Shell) -> None:
    """The restored table needs a full backup, an incremental one, and WAL that is only in the archive."""
    _, configure, back_up, restore = blocks("pgbackrest", "sh")
    with _database_owner(shell.with_key_of("pgbackrest")) as run:
        run(CREATE, INSERT.format(ROWS), configure, back_up)
        first = _backups(shell)
        run("pgbackrest --stanza=main --type=full --repo1-retention-full=1 backup")
        if not first or first & _backups(shell):
            raise ClientFailed(f"the first backup did not expire: {first}")
        run(INSERT.format(100), "pgbackrest --stanza=main --type=incr backup")
        run(INSERT.format(10), "pgbackrest --stanza=main check")  # which waits until the WAL is archived
        wanted = run(DIGEST)
        run("pg_ctl stop --mode=immediate", 'rm -r "$PGDATA"', restore, AWAIT_RECOVERY)
        if (found := run(DIGEST)) != wanted or not found.startswith(f"{ROWS + 110}|"):
            raise ClientFailed(f"the restored table has {found}, not {wanted}")


def _backups(shell: Shell) -> set[str]:
    return {key for key in shell.keys("backups") if key.endswith("/backup.manifest")}


@contextmanager
def _database_owner(shell: Shell) -> Iterator[Callable[..., str]]:
    """Yield a function that runs lines of shell as the database's owner; stop the database afterwards."""
    # PostgreSQL does not run as root, and another user cannot enter the shell's own folder.
    with tempfile.TemporaryDirectory() as folder:
        user: tuple[str, ...] = ()
        if os.geteuid() == 0:
            shutil.chown(folder, "nobody")
            user = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups")
        authority = Path(shutil.copyfile(shell.environment["AWS_CA_BUNDLE"], f"{folder}/ca.pem"))
        authority.chmod(0o644)
        places = ("HOME", "PGHOST", "PGBACKREST_PG1_SOCKET_PATH", "PGBACKREST_LOCK_PATH", "PGBACKREST_LOG_PATH")
        variables = dict.fromkeys(places, folder) | {
            "PATH": f"{shell('pg_config', '--bindir').strip()}:{shell.environment['PATH']}",
            "PGDATA": f"{folder}/data",
            "PGDATABASE": "postgres",
            "PGBACKREST_CONFIG": f"{folder}/pgbackrest.conf",
            "PGBACKREST_SPOOL_PATH": f"{folder}/spool",
            "AWS_CA_BUNDLE": str(authority),
        }
        owner = Shell(shell.name, Path(folder), {**shell.environment, **variables})

        def run(*lines: str) -> str:
            return owner(*user, "bash", "-euc", "\n".join(lines))

        try:
            yield run
        finally:
            run("if pg_ctl status; then pg_ctl stop --mode=immediate; fi")


#: pgBackRest needs TLS.
CLIENTS = (
    Client("pgbackrest", test, programs={"pgbackrest": "pgbackrest", "pg_config": "postgresql"}, parts=("https",)),
)
