"""`tools/dev bench shared` combines its rounds, marks estimates, and reports no figure for a failure."""

import os
from contextlib import closing

import pytest

from tools.bench.peers.results import CaseFailed
from tools.bench.shared.client import TRANSFER_BYTES, transfer_of
from tools.bench.shared.crowd_results import CrowdTurn
from tools.bench.shared.load import Load, error_share
from tools.bench.shared.results import Rates, Results, Transfer, Turn, markdown


def test_table_pools_requests_and_has_the_worst_ratio_to_minio():
    cut_off = transfer_of(f"28 100 8.0 {TRANSFER_BYTES // 2}")
    own = [
        Turn([2] * 98, [4], Transfer(1), cut_off, 90, Rates(100, 30, 0)),
        Turn([50, 70], [4, 9], Transfer(3), Transfer(4), 120, Rates(100, 50, 0.001)),
    ]
    minio = [Turn([1], [8], Transfer(1), Transfer(2), 300)]
    table = " ".join(markdown(Results({}, {"listings_8": {"dynafs": own, "old": [], "minio": minio}})).split())
    assert "| dynafs | ~10.00 | 2.00 | 2.0 | 50.0 | 4.0 | 9.0* | 40 req/s | 40 % | 1 % | 120 | 5.00 |" in table
    assert "| old | failed |" in table
    assert "| `listings_8` | ~10.00 (2.00) | 2.00 (1.00) | 2.0 (1.0) | 4.0 (8.0) | 50.0 (1.0*) | 40 % |" in table


def test_good_rounds_do_not_hide_a_crowd_that_was_reset_or_fell_behind():
    good = CrowdTurn([10], [1], [2], peak_mib=100, cpu_s=3)
    bad = CrowdTurn([900], [1], [2], ["reset"], behind=7, lag_s=9, peak_mib=500, sockets_mib=200, cpu_s=3)
    table = markdown(Results({}, crowds={"viewers_100": {"dynafs": [good, bad, good]}}))
    assert "| `viewers_100` | 10.0 | 900 | 1.0 | 2.0 | 1 | 7 | 9.0 | 500 | 200 | 3.0 |" in table


@pytest.mark.parametrize("output", [f"0 503 0.1 {TRANSFER_BYTES}", "0 200 0.1 4096", "28 000 8.0 0"])
def test_failed_transfer_gives_no_figure(output):
    with pytest.raises(CaseFailed):
        transfer_of(output)


def test_refused_and_broken_requests_count_as_errors():
    errors = "Socket errors: connect 0, read 7, write 3, timeout 0\nNon-2xx or 3xx responses: 15"
    assert error_share(f"90 requests in 2.00s, 1.00MB read\n{errors}") == 0.25


def test_neighbour_that_ends_fails_the_turn(tmp_path):
    load = Load(["sh", "-c", "echo; echo no such bucket >&2"], os.environ, tmp_path)
    with closing(load), pytest.raises(CaseFailed, match="no such bucket"):
        load.mark(units_min=2)
