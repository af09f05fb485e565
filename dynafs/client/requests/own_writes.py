"""The client's latest writes in available buckets, so that it reads what it has written, through any node."""

from collections.abc import Mapping

from dynafs.api.headers import SESSION
from dynafs.core.files import FileName
from dynafs.core.wire.session_token import SessionToken


class OwnWrites:
    """Collects the tokens of responses, and sends them with reads of the same files."""

    def __init__(self) -> None:
        self._token = SessionToken()

    def note(self, headers: Mapping[str, str]) -> None:
        """Add the writes that a response confirms."""
        found = SessionToken.read(headers.get(SESSION, ""))
        if found is not None:
            self._token = self._token.merge(*found.writes)

    def fields(self, method: str, file: FileName | None) -> dict[str, str]:
        """Return the header fields for a request: none unless it reads a file that this client has written."""
        if method != "GET" or file is None or not self._token.writes:
            return {}
        write = self._token.write_of(file.key)
        return {} if write is None else {SESSION: str(SessionToken((write,)))}
