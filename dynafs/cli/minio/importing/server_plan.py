"""What the server's own settings and its users become."""

from typing import NamedTuple

import msgspec

from dynafs.cli.minio.importing.fingerprints import Fingerprint, unordered
from dynafs.cli.minio.importing.report import Report
from dynafs.cli.minio.importing.users import NO_USERS, keys_of, read_users
from dynafs.cli.minio.importing.users_1_1_0 import users_as_in_1_1_0
from dynafs.minio_volume import Unreadable, Volume
from dynafs.minio_volume.settings import access_settings

__all__ = ["Root", "ServerPlan", "ServerRecord", "users_as_in_1_1_0"]


class Root(NamedTuple):
    """The values of MINIO_ROOT_USER and MINIO_ROOT_PASSWORD, which are empty if they are not set."""

    user: str = ""
    password: str = ""


class ServerRecord(msgspec.Struct, frozen=True, kw_only=True):
    """What the state of an import keeps of the server's settings and users."""

    fingerprint: str = ""


class ServerPlan:
    """Reads the server's settings and users, and reports what is not carried."""

    def __init__(self, volume: Volume, root: Root, report: Report) -> None:
        try:
            for setting in access_settings(volume):
                report.refuse(f"MinIO's setting {setting}", "dynafs uses its own keys, and `dynafs oidc set`")
        except Unreadable as error:
            report.refuse("MinIO's configuration", str(error))
        try:
            users = read_users(volume)
        except Unreadable as error:
            report.refuse("all users", str(error))
            users = NO_USERS
        self.keys = keys_of(users, root.user, report)
        fingerprint = Fingerprint()
        fingerprint.add(unordered(msgspec.to_builtins(users)))
        self.record = ServerRecord(fingerprint=fingerprint.text)

    def changes_since(self, record: ServerRecord) -> str:
        """Return a text that identifies what MinIO has changed since a record was made, empty for nothing."""
        return "" if record == self.record else self.record.fingerprint
