"""What the code that all APIs share has to know about one of them."""

from collections.abc import Callable
from operator import attrgetter
from typing import NamedTuple

from dynafs.api.operating.trace import Api
from dynafs.errors import DynafsError
from dynafs.http.errors import error_parts


class Dialect(NamedTuple):
    """An API, and how it reports errors.

    code_of: returns the code that clients get for an error.
    rejection: returns the status, headers and body for an error that occurs before there is a parsed request.
    """

    api: Api
    code_of: Callable[[DynafsError], str] = attrgetter("code")
    rejection: Callable[[DynafsError], tuple[int, dict[str, str], bytes]] = error_parts


NATIVE = Dialect("native")
CONSOLE = Dialect("console")
