"""The servers of other stores: installing them, and waiting until they answer."""

import shutil
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path

from tools.clients.installation import Missing, install_from_conda

READY_TIMEOUT_S = 60


def wait_for(url: str) -> None:
    """Wait until a URL returns any response but that of a server which is not ready."""
    deadline = time.monotonic() + READY_TIMEOUT_S
    while True:
        try:
            with urllib.request.urlopen(url, timeout=2):
                return
        except OSError as error:
            if isinstance(error, urllib.error.HTTPError) and error.code != 503:
                return
            if time.monotonic() > deadline:
                sys.exit(f"{url} did not answer within {READY_TIMEOUT_S} s")
            time.sleep(0.2)


def conda_program(command: str, package: str, folder_name: str = "") -> str:
    """Return the path of a command; if it is missing, install its package into a folder of this environment."""
    folder = Path(sys.prefix) / (folder_name or command)
    if found := shutil.which(command) or shutil.which(folder / "bin" / command):
        return str(found)
    print(f"installing {package} from conda-forge", file=sys.stderr)
    try:
        return str(install_from_conda(folder, package) / command)
    except Missing as error:
        sys.exit(str(error))
