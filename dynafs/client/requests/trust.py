"""Which certificates a client accepts."""

import ssl

from dynafs.config.path_checks import is_file
from dynafs.config.user_files import read_text, user_path
from dynafs.errors import RequestInvalid


def trusted(ca: str) -> ssl.SSLContext | bool:
    """Return what aiohttp verifies certificates with: the authorities in a PEM file, or True for those of this machine.

    Raises RequestInvalid.
    """
    if not ca:
        return True
    path = user_path(ca)
    try:
        if is_file(path):  # a pipe can be read only once
            read_text(path, errors="replace")  # OpenSSL skips a byte order mark, but does not diagnose UTF-16
        return ssl.create_default_context(cafile=path)
    except ssl.SSLError:
        raise RequestInvalid("ca", f"{path} has no PEM certificate") from None
    except OSError as error:
        raise RequestInvalid("ca", f"{path} cannot be read: {error.strerror}") from None
