"""`tools/dev bench deployed` picks the right jobs, compares with the best peer, and reports no figure for a failure."""

import pytest

from tools.bench.deployed.jobs import matching
from tools.bench.deployed.results import Results, Turn, markdown
from tools.bench.deployed.turns import wrk_requests
from tools.bench.peers.results import CaseFailed


def test_download_brings_its_upload():
    assert matching(["restic_restore", "mc_d*"]) == ["mc_up_256m", "mc_down_256m", "restic_backup", "restic_restore"]


def test_tables_have_one_median_in_a_cell_and_compare_with_the_best_peer():
    results = Results({}, ["dynafs", "old", "minio", "seaweedfs"])
    results.add("job", "minio", Turn(3, 1))
    for time_s in (1, 9, 4):
        results.add("job", "dynafs", Turn(time_s, 4, 0.5, 0.25))
    results.add("job", "seaweedfs", Turn(2, 8))
    assert "| `job` | 4.00 | failed | 3.00 | 2.00 | 0.50 |" in markdown(results)
    assert "| `job` | 4.00 | failed | 1.00 | 8.00 | 0.50 | 25 % | - | - |" in markdown(results)


def test_close_job_is_a_tie_and_failed_job_is_lost():
    results = Results({}, ["dynafs", "minio"])
    for job, time_s in {"won": 1.2, "just ahead": 1.05, "just behind": 0.95, "lost": 0.8}.items():
        results.add(job, "dynafs", Turn(1, 1))
        results.add(job, "minio", Turn(time_s, 1))
    results.add("failed", "minio", Turn(1, 1))
    assert "dynafs wins 1 of the 5 jobs, ties in 2 and loses 2." in markdown(results)


@pytest.mark.parametrize("output", ["  0 requests in 2.00s", "  90 requests in 2.00s\n  Non-2xx or 3xx responses: 1"])
def test_refused_requests_give_no_figure(output):
    with pytest.raises(CaseFailed):
        wrk_requests(output)
