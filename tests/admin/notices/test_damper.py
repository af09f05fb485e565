"""Which differences between two verdicts are a change."""

from types import SimpleNamespace

import pytest

from dynafs.admin.notices.damper import CALM_CHECKS, Damper, fingerprints
from dynafs.api.operating.status import Disk, Problem

pytestmark = pytest.mark.everyday

DISKS = [Disk("10.0.0.1", f"/mnt/disk{one}", [f"nas-{one}"], "ok", 0, None, None) for one in (1, 2)]


def is_change(before, after):
    one, other = (SimpleNamespace(disks=DISKS, problems=[Problem("degraded", text)]) for text in (before, after))
    return fingerprints(one) != fingerprints(other)


@pytest.mark.parametrize(
    "texts",
    [
        ("the disk /mnt/disk1 is 83 % full", "the disk /mnt/disk1 is 84 % full"),
        ("nas-1 is getting 1 change that it missed", "nas-1 is getting 1,200 changes that it missed"),
        ("nas-1 is down; reads and writes go on", "nas-1 is down; reads and writes go on, 1 change waits for it"),
        ("nas-1 has damaged chunks (3): scrub", "nas-1 has damaged chunks (100 or more): scrub"),
        ("nas-1 has been out for 59 min now", "nas-1 has been out for 1 h 2 min now"),
    ],
)
def test_figures_are_no_change(texts):
    assert not is_change(*texts)


@pytest.mark.parametrize(
    "texts",
    [
        ("nas-1 is down", "nas-2 is down"),
        ("the disk of nas-1: gone", "the disk of nas-2: gone"),
        ("/mnt/disk1 of 10.0.0.1 has failed", "/mnt/disk2 of 10.0.0.1 has failed"),
        ("nas-1 is down; 3 changes wait for it", "nas-1 is down; it is out, 3 changes wait for it"),
    ],
)
def test_other_names_and_words_are_a_change(texts):
    assert is_change(*texts)


def told_of(checks):
    damper, told = Damper(), [set()]
    for problems in checks:
        if damper.has_news(problems, told[-1]):
            told.append(problems)
    return told[1:]


def test_a_rolling_restart_is_not_told():
    assert told_of({f"n{node} is down"} for node in range(30) for _ in range(3)) == []


def test_problems_that_take_turns_are_told_seldom():
    assert len(told_of({"ab"[number % 2]} for number in range(10 * CALM_CHECKS))) <= 11
