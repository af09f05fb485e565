"""Members read for a routine collection within their share of the processor."""

import asyncio
from collections import Counter

import pytest

from dynafs.sim.environment.clock import SimClock
from dynafs.sim.scenarios.shared_scans import RecordReads
from tests.sim import scan_counts

READ_S = 0.05


@pytest.mark.parametrize("is_disk_filling", [False, True])
def test_manifest_scan_is_slow_unless_space_is_needed(monkeypatch, is_disk_filling):
    counts, times_s = Counter(), {}

    def watch(stage):
        nonlocal counts
        for node in stage.world.nodes.values():
            node.services.jobs.budget.is_disk_filling = lambda: is_disk_filling
        reads = RecordReads(stage, delay_s=0.003)
        counts = reads.counts
        return reads

    def processor_s(_):
        times_s.setdefault(counts["n1"], asyncio.get_running_loop().time())
        return READ_S * counts["n1"]

    monkeypatch.setattr(scan_counts, "RecordReads", watch)
    monkeypatch.setattr(SimClock, "processor_s", processor_s)
    monkeypatch.setattr("dynafs.background.garbage_collection.use_reader.PAGE_RECORDS", 1)
    scan_counts.counts_per_node(3)
    # Reads 30 to 60 of the first scan, whose first second is free.
    took_s = times_s[60] - times_s[30]
    assert took_s < 5 if is_disk_filling else took_s > 10 * 30 * READ_S
