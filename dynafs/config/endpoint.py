"""How commands on the same machine reach a node that runs with `--data`. The node records it at every start."""

from collections.abc import Mapping
from pathlib import Path

import msgspec

from dynafs.config.user_files import read_text
from dynafs.errors import ConfigError

MANAGED_FOLDER = "managed"
ENDPOINT_FILE = "endpoint.json"
CA_FILE = "ca.pem"


class Endpoint(msgspec.Struct, frozen=True):
    """The addresses of a node, and the files that a client needs to connect to it.

    Paths inside the data directory are relative to it, because a volume has another path on its host.

    url, s3_url: the URLs to use on this machine, which may be unable to reach its advertised address.
    token_file: empty if the token is not in a file of its own.
    ca: the certificate file of the cluster's own authority, if that is used.
    public_url, public_s3_url: the URLs to give to others.
    machine_url: like `url`, but shared by the nodes of a machine.
    """

    url: str
    s3_url: str = ""
    token_file: str = ""
    ca: str = ""
    public_url: str = ""
    public_s3_url: str = ""
    machine_url: str = ""

    def token(self, environment: Mapping[str, str]) -> str:
        """Return the node's http.token, empty if it is unknown here. Raises OSError."""
        if self.token_file:
            return read_text(Path(self.token_file)).strip()
        return environment.get("DYNAFS_HTTP_TOKEN", "")


def read_endpoint(data: Path) -> Endpoint:
    """Return the endpoint with absolute paths. Raises ConfigError."""
    path = data / MANAGED_FOLDER / ENDPOINT_FILE
    try:
        found = msgspec.json.decode(path.read_bytes(), type=Endpoint)
    except FileNotFoundError:
        advice = (
            "if it is still starting, try again in a moment. If this disk has failed, name another one. "
            "If its files in managed/ were lost, restart it. "
            "A node that runs with --config and its own token keeps no credentials there: set DYNAFS_URL to its "
            "address and DYNAFS_TOKEN to its http.token, and make an access key with `dynafs key create`"
        )
        raise ConfigError([f"no node has run with `dynafs serve --data {data}`; {advice}"]) from None
    except OSError as error:
        raise ConfigError([f"{path} cannot be read: {error.strerror}; run this as the node's user"]) from None
    except (UnicodeDecodeError, msgspec.DecodeError) as error:
        raise ConfigError([f"{path} is damaged: {error}; restart the node to rewrite it"]) from None
    token_file, ca = (file and str(data.absolute() / file) for file in (found.token_file, found.ca))
    # The file may lack the public addresses.
    public = {"public_url": found.public_url or found.url, "public_s3_url": found.public_s3_url or found.s3_url}
    return msgspec.structs.replace(found, token_file=token_file, ca=ca, **public)
