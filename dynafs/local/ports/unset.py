"""A placeholder for a callback that a higher layer attaches after construction."""

from collections.abc import Callable
from typing import NoReturn


def unset(name: str) -> Callable[..., NoReturn]:
    """Return a callback that fails an assertion when it is called.

    Use it as the first value of every late callback that guards data or access. With a default answer, a composition
    that forgets the callback would run unprotected, and nothing would show it.

    name: the class and the attribute, for the message.
    """

    def fail(*_: object) -> NoReturn:
        raise AssertionError(f"{name} was called before it was set")

    return fail
