"""Confirming the date of clocks that have gone back."""

import msgspec

from dynafs.api.result import Result


class TodaysDate(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """date: today's in UTC, such as 2026-12-24."""

    date: str


class DateConfirmation(Result, frozen=True):
    """confirmed: the nodes whose clocks had gone back, and are now believed. failed: {node that did not take the
    order: error code}."""

    confirmed: list[str]
    failed: dict[str, str]
