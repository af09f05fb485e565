"""`tools/dev bench deployed` picks the right jobs, compares with the best peer, and reports no figure for a failure."""

import pytest

from tools.bench.deployed.jobs import matching
from tools.bench.deployed.results import Results, Turn, markdown
from tools.bench.deployed.turns import wrk_requests
from tools.bench.peers.results import CaseFailed


def test_download_brings_its_upload():
    assert matching(["restic_restore", "mc_d*"]) == ["mc_up_256m", "mc_down_256m", "restic_backup", "restic_restore"]


def test_table_has_medians_and_the_best_peer_of_each_figure():
    results = Results({}, ["dynafs", "old", "minio", "seaweedfs"])
    results.add("job", "minio", Turn(3, 1))
    for time_s in (1, 9, 4):
        results.add("job", "dynafs", Turn(time_s, 4, 0.5, 0.25))
    results.add("job", "seaweedfs", Turn(2, 8))
    assert "| 4.00 / 4.00 (0.50, 25 %) | failed | 3.00 / 1.00 | 2.00 / 8.00 | 0.50 / 0.25 |" in markdown(results)


@pytest.mark.parametrize("output", ["  0 requests in 2.00s", "  90 requests in 2.00s\n  Non-2xx or 3xx responses: 1"])
def test_refused_requests_give_no_figure(output):
    with pytest.raises(CaseFailed):
        wrk_requests(output)
