"""Polls: ask several nodes at once, wait for all of them, and separate replies from failures."""

import asyncio
from collections.abc import Awaitable, Mapping
from typing import Generic, NamedTuple, TypeVar

from dynafs.errors import DynafsError, failure_code

T = TypeVar("T")


class Poll(NamedTuple, Generic[T]):
    """Every node that was asked is in one of the two, in the order of the calls."""

    replies: dict[str, T]
    failures: dict[str, DynafsError]

    @property
    def codes(self) -> dict[str, str]:
        """{node: code of its failure}"""
        return {node: failure_code(error) for node, error in self.failures.items()}


async def poll(calls: Mapping[str, Awaitable[T]], *, tolerates_bugs: bool = False) -> Poll[T]:
    """Wait for {node: call}. Raises any error but a DynafsError, once all calls have ended. tolerates_bugs: count it
    as that node's "internal_error" instead."""
    found = Poll[T]({}, {})
    for node, result in zip(calls, await asyncio.gather(*calls.values(), return_exceptions=True), strict=True):
        if not isinstance(result, BaseException):
            found.replies[node] = result
        elif isinstance(result, DynafsError):
            found.failures[node] = result
        elif tolerates_bugs:
            found.failures[node] = DynafsError(repr(result))
        else:
            raise result
    return found
