"""What `rm` deletes in folders. Only the first files are listed in advance, and the others as they are deleted."""

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from dynafs.api.deletes import DELETES_MAX
from dynafs.cli.files.folders import is_within
from dynafs.client import DynafsClient
from dynafs.errors import NotFound
from dynafs.files import FileName

T = TypeVar("T")

#: Files or versions that are counted for a question.
COUNTED_MAX = 10_000


@dataclass
class Selection(Generic[T]):
    """The files of some targets, each once, with what their listing says of them.

    listing: yields those of one target, and raises NotFound if it lacks any. entries_of: returns the rows of a file in
    the listing. first: what `begin` has listed. is_whole: whether that is all.
    """

    targets: Sequence[str]
    listing: Callable[[DynafsClient, str], AsyncIterator[tuple[FileName, T]]]
    entries_of: Callable[[T], int] = lambda _: 1
    is_recursive: bool = True
    first: dict[FileName, T] = field(default_factory=dict)
    is_whole: bool = False

    async def begin(self, client: DynafsClient, *, is_asked: bool = False) -> None:
        """List the first files, more of them for a question. Raises NotFound if any target is missing."""
        room = COUNTED_MAX if is_asked else DELETES_MAX
        for target in self.targets:
            async for name, one in self.listing(client, target):
                if room > 0 and name not in self.first:
                    self.first[name] = one
                    room -= self.entries_of(one)
                if room <= 0:
                    break
        self.is_whole = room > 0

    @property
    def count(self) -> int | None:
        """Of all files, None if it is unknown."""
        return len(self.first) if self.is_whole else None

    async def files(self, client: DynafsClient) -> AsyncIterator[tuple[FileName, T]]:
        """Yield all files: exactly those that were counted, or else those of a new listing."""
        if self.is_whole:
            for found in self.first.items():
                yield found
            return
        earlier: dict[str, list[str]] = {}
        for target in dict.fromkeys(self.targets):
            bucket, _, path = target.partition("/")
            with suppress(NotFound):  # it lay within an earlier target
                async for name, one in self.listing(client, target):
                    if not any(is_within(name.path, folder) for folder in earlier.get(bucket, ())):
                        yield name, one
            if self.is_recursive:
                earlier.setdefault(bucket, []).append(path)
