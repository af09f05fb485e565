"""The specification of one version: it is created once, changes as its lock allows, and is permanently removed."""

import math
from collections.abc import Callable, Sequence
from typing import Literal, NamedTuple

from dynafs.sim.versions.log import Edit, Properties, Span

State = Properties | Literal["unborn", "removed"]
#: How far the time that a quorum agrees on may be off. A lock may end that much late, but never early.
SKEW_S = 120.0


class Event(NamedTuple):
    """Something that happened to a version at one moment of a span, or may have if it is optional.

    apply: takes the state and the latest possible time; returns the next state, None if the event is impossible then.
    """

    span: Span
    text: str
    apply: Callable[[State, float], State | None]
    is_optional: bool = False
    is_read: bool = False


def created(span: Span, properties: Properties) -> Event:
    """Return one way in which the version may have been created."""
    return Event(
        span, f"created {properties}", lambda was, _: properties if was == "unborn" else None, is_optional=True
    )


def present(span: Span, properties: Properties | None = None) -> Event:
    """Return that a client saw the version, with these properties if it saw any."""

    def apply(state: State, _: float) -> State | None:
        return state if isinstance(state, Properties) and properties in (None, state) else None

    return Event(span, f"present {properties or ''}", apply, is_read=True)


def absent(span: Span, text: str) -> Event:
    """Return that a response implies that the version did not exist."""
    return Event(span, text, lambda state, _: None if isinstance(state, Properties) else state, is_read=True)


def removed(span: Span, text: str) -> Event:
    """Return that a response implies that the version existed no more."""
    return Event(span, text, lambda state, _: state if state == "removed" else None, is_read=True)


def removable(span: Span, text: str) -> Event:
    """Return that the version may have been removed without a purge, unless it was locked."""
    return edited(Edit(span, "purge", "", "unknown"))._replace(text=text)


def edited(edit: Edit) -> Event:
    """Return the event of a request to purge or change the version."""

    def apply(state: State, now_s: float) -> State | None:
        if not isinstance(state, Properties):
            return None
        if edit.outcome == "locked":
            return state if _forbids(state, edit, edit.span.called - SKEW_S) else None
        return None if _forbids(state, edit, now_s) else _after(state, edit)

    kind = f"{edit.kind} with bypass" if edit.bypasses else edit.kind
    text = f"{kind} {edit.outcome} {edit.wanted if edit.kind != 'purge' else ''}"
    return Event(edit.span, text, apply, edit.outcome == "unknown", edit.outcome == "locked")


def _forbids(state: Properties, edit: Edit, now_s: float) -> bool:
    is_retained = now_s < state.until_s and (state.mode == "compliance" or not edit.bypasses)
    if edit.kind == "retention":
        return is_retained and (edit.wanted.mode != state.mode or edit.wanted.until_s < state.until_s)
    return edit.kind == "purge" and (is_retained or state.is_held)


def _after(state: Properties, edit: Edit) -> State:
    match edit.kind:
        case "purge":
            return "removed"
        case "tags":
            return state._replace(tags=edit.wanted.tags)
        case "acl":
            return state._replace(acl=edit.wanted.acl)
        case "retention":
            return state._replace(mode=edit.wanted.mode, until_s=edit.wanted.until_s)
        case "hold":
            return state._replace(is_held=edit.wanted.is_held)


def first_impossible(events: Sequence[Event]) -> Event | None:
    """Return the event that no linearization gets past, None if there is one for all events."""
    ordered = sorted(events, key=lambda one: one.span.returned)
    required = sum(1 << i for i, one in enumerate(ordered) if not one.is_optional)
    stack: list[tuple[int, State, float]] = [(0, "unborn", -math.inf)]
    visited = set(stack)
    furthest = 0
    while stack:
        done, state, earliest = stack.pop()
        if not (left := required & ~done):
            return None
        due = (left & -left).bit_length() - 1
        furthest = max(furthest, due)
        latest = ordered[due].span.returned
        moves = []
        for i, event in enumerate(ordered):
            if done >> i & 1 or event.span.called > latest or event.span.returned < earliest:
                continue
            after = event.apply(state, min(latest, event.span.returned))
            if after is None or (event.is_optional and after == state):
                continue
            moves.append((done | 1 << i, after, max(earliest, event.span.called)))
            if event.is_read and event.span.called <= earliest:
                # It changes neither the state nor the time, so taking it first rules out nothing.
                moves = moves[-1:]
                break
        stack += [move for move in reversed(moves) if move not in visited]
        visited.update(moves)
    return ordered[furthest]
