"""The throttle of background jobs."""

import random
import statistics

import pytest

from dynafs.cluster.jobs.throttle import ADJUST_INTERVAL_S, QUIET_S, SHARE_MIN, Throttle


def test_throttle_slows_jobs_while_requests_take_longer_than_without_them() -> None:
    """The share falls to its minimum when either kind of request is slow, and recovers; few requests change nothing."""
    now_s = 0.0
    throttle = Throttle(lambda: now_s)

    def serve(seconds: float, kinds: dict[str, float]) -> float:
        """Simulate requests for some seconds; return the share at the end."""
        nonlocal now_s
        for _ in range(round(seconds / 0.01)):
            now_s += 0.01
            for kind, latency_s in kinds.items():
                throttle.add(kind, latency_s)
            if is_working:
                throttle.share()
        return throttle.share()

    is_working = False
    now_s = QUIET_S
    serve(3.0, {"read": 0.003, "write": 0.010})
    is_working = True
    assert serve(2.0, {"read": 0.003, "write": 0.010}) == 1.0
    assert serve(2.0, {"read": 0.003, "write": 0.020}) < 0.2
    assert serve(3.0, {"read": 0.030, "write": 0.010}) == SHARE_MIN
    assert 0.2 < serve(6.0, {"read": 0.003, "write": 0.010}) <= 1.0
    serve(4.0, {"read": 0.009})
    for _ in range(40):
        now_s += ADJUST_INTERVAL_S
        throttle.share()
    assert throttle.share() == 1.0


def test_throttle_takes_the_best_latency_for_normal_while_jobs_never_stop() -> None:
    """Too few requests give no measurement."""
    now_s = 0.0
    throttle = Throttle(lambda: now_s)

    def serve(count: int, latency_s: float) -> float:
        nonlocal now_s
        for _ in range(count):
            now_s += 0.01
            throttle.add("read", latency_s)
            throttle.share()
        return throttle.share()

    assert serve(10, 1.0) == 1.0
    now_s += 10.0
    assert serve(500, 0.008) == 1.0
    assert serve(1000, 0.003) == 1.0
    assert serve(200, 0.008) < 0.2


def shares_under(latency_s, seconds, requests_per_s=200):
    """Run a job after 10 s without one; return its share at each request. latency_s: by share and time of the job."""
    now_s, share, shares = 0.0, 0.0, []
    throttle = Throttle(lambda: now_s)
    for _ in range((10 + seconds) * requests_per_s):
        now_s += 1 / requests_per_s
        throttle.add("read", latency_s(share, now_s - 10))
        if now_s > 10:
            share = throttle.share()
            shares.append(share)
    return shares


def test_noise_that_the_job_does_not_cause_leaves_it_running() -> None:
    """The latency of a busy machine moves by a third from one moment to the next."""
    rng = random.Random(1)
    noise = [rng.uniform(0.67, 1.33) for _ in range(1000)]
    shares = shares_under(lambda _, at_s: 0.01 * noise[int(at_s * 4)], 120)
    assert statistics.mean(shares) > 0.3


def test_job_resumes_when_clients_stay_slow_without_it() -> None:
    """Their load has tripled since the job began."""
    shares = shares_under(lambda _, at_s: 0.03 if at_s > 5 else 0.01, 30)
    assert (min(shares), shares[-1]) == (SHARE_MIN, 1.0)


def test_one_spike_halves_the_share_once() -> None:
    """With few requests, the slow ones are among the recent ones for several adjustments."""
    shares = shares_under(lambda _, at_s: 0.5 if 5 < at_s < 5.25 else 0.01, 20, requests_per_s=40)
    assert min(shares) == 0.5


@pytest.mark.parametrize("slowdown", [1, 3, 8])
@pytest.mark.parametrize("requests_per_s", [20, 200])
def test_job_that_slows_clients_does_not_become_their_normal(slowdown, requests_per_s) -> None:
    """For ten minutes, latency stays within twice its value at the smallest share."""
    shares = shares_under(lambda share, _: 0.01 * (1 + slowdown * share), 600, requests_per_s)
    late = shares[len(shares) // 10 :]
    assert 1 + slowdown * max(late) < 2 * (1 + slowdown * SHARE_MIN)
    assert statistics.mean(late) > 1.5 * SHARE_MIN


@pytest.mark.parametrize(
    ("clients", "pause_s", "delay_s", "yields"),
    [(1, 0.02, 0.003, False), (1, 0.0001, 0.003, False), (1, 0.02, 0.05, True), (4, 0.0001, 0.003, True)],
)
def test_repair_yields_to_a_long_delay_or_a_heavy_load(clients, pause_s, delay_s, yields) -> None:
    now_s, shares = 0.0, []
    throttle = Throttle(lambda: now_s)
    while now_s < 10:
        latency_s = 0.001 + (delay_s if now_s > 5 else 0)
        now_s += pause_s + latency_s
        for _ in range(clients):
            throttle.add("read", latency_s)
        if now_s > 4:
            shares.append(throttle.repair_share())
    assert (min(shares) < 1) == yields


@pytest.mark.parametrize(("silence_s", "least", "most"), [(3, SHARE_MIN, 2 * SHARE_MIN), (10, 1, 1), (1e7, 1, 1)])
def test_jobs_give_way_to_stalled_clients_but_not_to_those_that_have_left(silence_s, least, most):
    now_s = 0.0
    throttle = Throttle(lambda: now_s)
    while throttle.repair_share() > SHARE_MIN:
        now_s += 0.01
        throttle.add("read", 0.001 if now_s < 3 else 0.1)
    now_s += silence_s
    assert least <= throttle.share() <= throttle.repair_share() <= most


@pytest.mark.parametrize("requests_per_s", [2, 7])
def test_job_gives_way_to_rare_requests(requests_per_s):
    """Twenty requests a second, spread over ten or three nodes."""
    shares = shares_under(lambda share, _: 0.005 + 0.1 * share**2, 300, requests_per_s)
    assert 0.005 + 0.1 * statistics.median(shares) ** 2 < 0.01


@pytest.mark.parametrize("requests_per_s", [7, 200])
@pytest.mark.parametrize(("delay_s", "least", "most"), [(0.1, SHARE_MIN, 0.22), (0, 1, 1)])
def test_job_that_has_run_since_the_start_slows_down_only_if_it_delays_clients(requests_per_s, delay_s, least, most):
    now_s, shares = 0.0, []
    throttle = Throttle(lambda: now_s)
    while now_s < 60:
        now_s += 1 / requests_per_s
        shares.append(throttle.share())
        throttle.add("read", 0.005 + delay_s * shares[-1] ** 2)
    assert least <= statistics.median(shares) <= most
