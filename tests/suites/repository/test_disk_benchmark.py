"""`tools/dev bench disks`: its choice of cases, its rates and its tables."""

import pytest

from tools.bench.disks.cases import GARAGE, cases_of
from tools.bench.disks.tables import document
from tools.bench.disks.watching import Mark, rates
from tools.bench.links.stores import Contender
from tools.bench.peers.results import Results
from tools.checkout import ROOT


@pytest.mark.parametrize(
    ("contender", "words", "cases"),
    [
        (Contender("dynafs", ROOT), "scrub put_16m_1", "put_16m_1 scrub"),
        (Contender("dynafs-4+2", ROOT, is_coded=True), "large", "scrub refill_large_alone refill_large_load"),
        (Contender("minio"), "get_1m scrub", "get_1m_1 get_1m_16"),
        (Contender(GARAGE), "put_16m", "put_16m_1"),
        (Contender(GARAGE), "put_16m_16", "put_16m_16"),
    ],
)
def test_words_choose_the_cases_that_a_store_can_run(contender, words, cases):
    assert cases_of(contender, words.split()) == cases.split()


def test_rates_of_unfinished_work_count_only_what_was_done():
    marks = [Mark(0, 0), Mark(5, 0), Mark(6, 0.1), Mark(10, 0.5)]
    assert rates(marks, "mb", 1000) == {"mb_per_s": 50, "steady_mb_per_s": 100, "percent": 50}


def test_failed_case_leaves_the_other_figures():
    results = Results(errors={"start": {GARAGE: "no answer"}, "scrub": {"dynafs": "no answer"}})
    results.add("start", "dynafs", {"seconds": 4, "disk_ms": 200})
    results.add("start", "minio", {"seconds": 2, "disk_ms": 100})
    lines = document(results, ["dynafs", "minio", GARAGE]).splitlines()
    assert "| cold start, s | 4.00 (200) | 2.00 (100) | **failed** | **0.50** |" in lines
    assert "- scrub, dynafs: no answer" in lines
