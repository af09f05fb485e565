"""The base of the structs that the client returns."""

from collections.abc import ItemsView, Iterator, KeysView, Mapping, ValuesView
from functools import cached_property
from typing import Any, cast

import msgspec


class Result(msgspec.Struct, frozen=True, dict=True):
    """A response body that is also a mapping of its JSON, because the first release returned dictionaries.

    `result["name"]` has the JSON's names and plain values all the way down. The mapping is a copy made on first use:
    changing it leaves the attributes as they were. A struct cannot inherit from `dict` or `Mapping`, hence the
    forwarding methods.
    """

    @cached_property
    def _json(self) -> dict[str, Any]:
        return msgspec.json.decode(msgspec.json.encode(self), type=dict[str, Any])

    def __getitem__(self, name: str) -> Any:
        return self._json[name]

    def __setitem__(self, name: str, value: Any) -> None:
        self._json[name] = value

    def __delitem__(self, name: str) -> None:
        del self._json[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._json)

    def __len__(self) -> int:
        return len(self._json)

    def __bool__(self) -> bool:
        return True  # without this, a truth test would build the mapping

    def __or__(self, other: Any) -> dict[str, Any]:
        return {**self._json, **other}

    def __ror__(self, other: Any) -> dict[str, Any]:
        return {**other, **self._json}

    def __eq__(self, other: object) -> bool:
        return self._json == other if isinstance(other, dict) else super().__eq__(other)

    def __ne__(self, other: object) -> bool:
        return self._json != other if isinstance(other, dict) else super().__ne__(other)

    def __hash__(self) -> int:
        return super().__hash__()

    def get(self, name: str, default: Any = None) -> Any:
        """As `dict.get`."""
        return self._json.get(name, default)

    def keys(self) -> KeysView[str]:
        """As `dict.keys`."""
        return self._json.keys()

    def values(self) -> ValuesView[Any]:
        """As `dict.values`."""
        return self._json.values()

    def items(self) -> ItemsView[str, Any]:
        """As `dict.items`."""
        return self._json.items()

    def copy(self) -> dict[str, Any]:
        """As `dict.copy`."""
        return self._json.copy()

    def pop(self, name: str, *default: Any) -> Any:
        """As `dict.pop`."""
        return self._json.pop(name, *default)

    def setdefault(self, name: str, default: Any = None) -> Any:
        """As `dict.setdefault`."""
        return self._json.setdefault(name, default)

    def update(self, *others: Any, **values: Any) -> None:
        """As `dict.update`."""
        self._json.update(*others, **values)


Mapping.register(Result)


class ResultWithKeys(Result, frozen=True):
    """A result with a field named `keys`. `dict(result)` and `**result` call that attribute, so it is both."""

    def __post_init__(self) -> None:
        field = _KeysField(cast("dict[str, str]", self.keys))
        field.result = self
        msgspec.structs.force_setattr(self, "keys", field)


class _KeysField(dict[str, str]):
    result: Result

    def __call__(self) -> KeysView[str]:
        return Result.keys(self.result)

    def __reduce__(self) -> tuple[Any, ...]:
        """Copy and pickle as a plain dictionary, without the cycle through `result`."""
        return dict, (dict(self),)
