"""Byte budgets: order of service, and which clients are disconnected. All in virtual time."""

import asyncio
import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.cluster.admission.budget import LONG_QUEUE_COUNT, LONG_QUEUE_INTERVAL_S, ByteBudget
from dynafs.cluster.admission.reservation import HOLD_S_MAX, LAG_S_MAX, Reservation
from dynafs.cluster.admission.sharing import Demand, is_safe
from dynafs.errors import Overloaded
from dynafs.sim.environment.loop import run_virtually


class Caller:
    """A client that keeps the node waiting all the time or never, and lags behind for `lag_share` of that time."""

    def __init__(self, address: str, *, is_waited_for: bool = False, lag_share: float = 0.0) -> None:
        self.address, self.is_waited_for, self.lag_share = address, is_waited_for, lag_share
        self.began_s = asyncio.get_running_loop().time()
        self.cut_s: float | None = None
        self.reservation: Reservation | None = None

    def waited_s(self) -> float:
        return (asyncio.get_running_loop().time() - self.began_s) * self.is_waited_for

    def lag_s(self) -> float:
        return self.waited_s() * self.lag_share

    def cut(self) -> None:
        self.cut_s = asyncio.get_running_loop().time() - self.began_s
        if self.reservation is not None:
            asyncio.get_running_loop().call_soon(self.reservation.release)


async def upload(budget: ByteBudget, address: str, chunk: int, pieces: list[int]) -> None:
    """Fill chunks piece by piece; each full chunk releases its bytes."""
    with budget.open(chunk, Caller(address)) as seat:
        filled = 0
        for piece in pieces:
            left = piece
            while left:
                taken = min(left, chunk - filled)
                if not seat.try_grow(taken):
                    await seat.grow(taken)
                assert 0 <= budget.held_bytes <= budget.size_bytes
                filled, left = filled + taken, left - taken
                await asyncio.sleep(0.01)
                if filled == chunk:
                    filled = 0
                    seat.empty()
        await asyncio.sleep(0.01)


@given(
    size=st.integers(16, 64),
    uploads=st.lists(
        st.tuples(
            st.sampled_from("abc"), st.sampled_from([4, 8, 16]), st.lists(st.integers(1, 12), min_size=1, max_size=12)
        ),
        min_size=1,
        max_size=24,
    ),
)
def test_full_budget_does_not_deadlock(size: int, uploads: list[tuple[str, int, list[int]]]) -> None:
    """All concurrent uploads finish without a timeout, whatever their number and chunk sizes."""

    async def main() -> float:
        budget = ByteBudget("test", size, 1000.0)
        await asyncio.gather(*(upload(budget, *one) for one in uploads))
        assert budget.held_bytes == 0
        return asyncio.get_running_loop().time()

    assert run_virtually(main()) < 100


@given(free=st.integers(0, 20), claims=st.lists(st.tuples(st.sampled_from([4, 8, 16]), st.integers(0, 16)), max_size=5))
def test_state_is_safe_if_some_order_completes_all(free: int, claims: list[tuple[int, int]]) -> None:
    """The check by size class agrees with trying every order."""
    holders = [Demand(whole, min(held, whole)) for whole, held in claims]

    def completes(order: tuple[Demand, ...]) -> bool:
        left = free
        for whole, held in order:
            if whole - held > left:
                return False
            left += held
        return True

    assert is_safe(free, holders) == any(map(completes, itertools.permutations(holders)))


def test_one_byte_uploads_do_not_block_others() -> None:
    """A reservation covers the bytes that have arrived, not the declared size."""

    async def main() -> None:
        budget = ByteBudget("test", 80, 10.0)
        for _ in range(40):
            seat = budget.open(16, Caller("stranger", is_waited_for=True))
            assert seat.try_grow(1)
        for _ in range(30):
            (await budget.take(1, Caller("honest"))).release()
        await upload(budget, "honest", 16, [16] * 10)
        assert asyncio.get_running_loop().time() < 1

    run_virtually(main())


def test_reservation_that_completes_gets_the_last_bytes() -> None:
    """Growth after which no request could complete has to wait."""

    async def main() -> None:
        budget = ByteBudget("test", 12, 10.0)
        first, second, third = (budget.open(8) for _ in range(3))
        assert first.try_grow(4)
        assert second.try_grow(4)
        assert not third.try_grow(1)  # with the remaining three bytes, no request could complete
        assert first.try_grow(4)
        waiting = asyncio.create_task(second.grow(2))
        await asyncio.sleep(1)
        assert not waiting.done()
        first.release()
        await waiting
        assert second.held_bytes == 6

    run_virtually(main())


def test_address_with_least_reserved_is_served_first() -> None:
    """Requests of the same address keep their order."""

    async def main() -> None:
        budget = ByteBudget("test", 4, 10.0)
        held = [await budget.take(1, Caller("many")) for _ in range(4)]
        served: list[str] = []

        async def reserve(name: str, address: str) -> None:
            reservation = await budget.take(1, Caller(address))
            served.append(name)
            await asyncio.sleep(1)
            reservation.release()

        tasks = [asyncio.create_task(reserve(f"many {i}", "many")) for i in range(3)]
        await asyncio.sleep(0.01)
        tasks.append(asyncio.create_task(reserve("one", "one")))
        await asyncio.sleep(0.01)
        assert held[0].should_yield
        for reservation in held:
            reservation.release()
        await asyncio.gather(*tasks)
        assert served == ["one", "many 0", "many 1", "many 2"]

    run_virtually(main())


def test_single_address_may_use_the_whole_budget() -> None:
    """No share is kept free for clients that do not exist."""

    async def main() -> None:
        budget = ByteBudget("test", 64, 10.0)
        held = [await budget.take(1, Caller("alone")) for _ in range(64)]
        assert budget.held_bytes == 64
        assert asyncio.get_running_loop().time() == 0
        assert not held[0].should_yield

    run_virtually(main())


@pytest.mark.parametrize(
    ("holder", "lag_share", "is_cut", "within_s"),
    [("stranger", 1.0, True, 2.0), ("stranger", 0.0, True, HOLD_S_MAX + 1), ("many others", 1.0, True, LAG_S_MAX + 1),
     ("many others", 0.0, False, 0)],
    ids=["one address, stalled", "one address, slow", "many addresses, stalled", "many addresses, slow"],
)  # fmt: skip
def test_slow_clients_are_disconnected_while_others_wait(
    holder: str, lag_share: float, is_cut: bool, within_s: float
) -> None:
    """Stalled clients always are; slow ones only if their address has more than its share."""

    async def main() -> None:
        budget = ByteBudget("test", 8, 10.0)
        callers = []
        for i in range(8):
            address = holder if holder == "stranger" else f"{holder} {i}"
            caller = Caller(address, is_waited_for=True, lag_share=lag_share)
            caller.reservation = await budget.take(1, caller)
            callers.append(caller)
        if not is_cut:
            with pytest.raises(Overloaded):
                await budget.take(1, Caller("honest"))
            assert all(caller.cut_s is None for caller in callers)
            return
        await budget.take(1, Caller("honest"))
        assert asyncio.get_running_loop().time() <= within_s
        assert sum(caller.cut_s is not None for caller in callers) == 1  # no more than necessary

    run_virtually(main())


def test_only_the_slowest_client_is_disconnected_if_its_reservations_make_room() -> None:
    """The older client is further behind in seconds, but it moves."""

    async def main() -> None:
        budget = ByteBudget("test", 4, 10.0)
        weak = Caller("a", is_waited_for=True, lag_share=0.4)
        await asyncio.sleep(100)
        stalled = Caller("a", is_waited_for=True, lag_share=1.0)
        for caller in (weak, stalled, weak, stalled):
            await budget.take(1, caller)
        await asyncio.sleep(10)
        with pytest.raises(Overloaded):
            await budget.take(2, Caller("a"), timeout_s=0.5)
        assert stalled.cut_s is not None
        assert weak.cut_s is None

    run_virtually(main())


@pytest.mark.parametrize(("weak_count", "stalled_kib"), [(10, 0), (1000, 0), (10, 40 << 10)])
def test_burst_of_fast_clients_spares_weak_ones_that_hold_little(weak_count, stalled_kib):
    async def fast(budget):
        with await budget.take(1024, Caller("a")):
            await asyncio.sleep(2)

    async def main():
        budget = ByteBudget("test", 80 << 10, 10.0)
        weak = [Caller("a", is_waited_for=True, lag_share=0.5) for _ in range(weak_count)]
        for caller in weak:
            caller.reservation = await budget.take(15, caller)
        stalled = Caller("a", is_waited_for=True, lag_share=1.0)
        stalled.reservation = await budget.take(stalled_kib, stalled)
        await asyncio.sleep(15)
        await asyncio.gather(*(fast(budget) for _ in range(200)))
        assert {caller.cut_s for caller in weak} == {None}
        assert (stalled.cut_s is not None) == (stalled_kib > 0)

    run_virtually(main())


def test_stalled_client_that_holds_little_gives_way_if_nothing_else_moves():
    async def main():
        budget = ByteBudget("test", 16, 10.0)
        for number in range(16):
            caller = Caller(str(number), is_waited_for=True, lag_share=float(number == 15))
            caller.reservation = await budget.take(1, caller)
        await budget.take(1, Caller("new"))
        assert caller.cut_s is not None

    run_virtually(main())


def test_stalled_clients_stay_while_no_request_waits() -> None:
    """Memory that no other request needs may stay reserved."""

    async def main() -> None:
        budget = ByteBudget("test", 8, 10.0)
        caller = Caller("slow", is_waited_for=True, lag_share=1.0)
        caller.reservation = await budget.take(8, caller)
        await asyncio.sleep(100)
        assert caller.cut_s is None

    run_virtually(main())


def test_waiting_ends_with_the_timeout_or_with_cancellation() -> None:
    """A timeout raises Overloaded; a cancelled request leaves the queue and the next one is served."""

    async def main() -> None:
        budget = ByteBudget("test", 4, 10.0)
        held = await budget.take(3)
        cancelled = asyncio.create_task(budget.take(4))
        await asyncio.sleep(1)
        small = asyncio.create_task(budget.take(1))
        await asyncio.sleep(1)
        assert not small.done()  # no overtaking: the large one would wait for ever
        cancelled.cancel()
        await asyncio.sleep(0.01)
        assert small.done()
        with pytest.raises(Overloaded):
            await budget.take(2)
        assert 11 < asyncio.get_running_loop().time() < 13
        held.release()
        held.release()
        small.result().release()
        assert budget.held_bytes == 0

    run_virtually(main())


@pytest.mark.parametrize("has_client", [True, False], ids=["seats and downloads", "sending and decoding"])
def test_waiting_has_no_timeout_while_the_bytes_wait_for_peers(has_client: bool) -> None:
    async def main() -> None:
        budget = ByteBudget("test", 4, 10.0)
        held = await budget.take(4, Caller("a") if has_client else None, may_cut=has_client)
        asyncio.get_running_loop().call_later(600, held.release)
        await budget.take(1, Caller("a") if has_client else None)

    run_virtually(main())


def test_timeout_counts_from_the_last_release() -> None:
    """Slow clients hold the budget in turn, until one of them keeps it."""

    async def main() -> None:
        budget = ByteBudget("test", 1, 10.0)

        async def hold(number: int) -> None:
            reservation = await budget.take(1, Caller(f"{number}", is_waited_for=True))
            await asyncio.sleep(8)
            if number < 10:
                reservation.release()

        *served, refused = await asyncio.gather(*map(hold, range(12)), return_exceptions=True)
        assert (served, type(refused)) == ([None] * 11, Overloaded)
        assert 90 <= asyncio.get_running_loop().time() <= 91

    run_virtually(main())


def test_request_that_waits_for_its_own_bytes_times_out() -> None:
    async def main() -> None:
        budget, caller = ByteBudget("test", 4, 10.0), Caller("a")
        await budget.take(3, caller)
        with pytest.raises(Overloaded):
            await budget.take(2, caller)

    run_virtually(main())


def test_long_download_yields_to_an_overdue_request_of_its_own_address() -> None:
    async def main() -> None:
        budget = ByteBudget("test", 1, 10.0)
        held = await budget.take(1, Caller("a"))
        waiting = asyncio.create_task(budget.take(1, Caller("a")))
        await asyncio.sleep(4)
        assert not held.should_yield
        await asyncio.sleep(2)
        assert held.should_yield
        held.release()
        await waiting

    run_virtually(main())


def test_request_larger_than_the_budget_gets_all_of_it() -> None:
    """An upload with such chunks still completes."""

    async def main() -> None:
        budget = ByteBudget("test", 4, 10.0)
        await upload(budget, "a", 16, [5, 5, 6])
        reservation = await budget.take(9)
        assert (reservation.held_bytes, budget.held_bytes) == (4, 4)

    run_virtually(main())


def test_a_long_queue_does_not_delay_another_address() -> None:
    async def main() -> None:
        budget, holder = ByteBudget("test", 10, 10.0), Caller("a", is_waited_for=True, lag_share=1.0)
        holder.reservation = await budget.take(10, holder)
        crowd = [asyncio.create_task(upload(budget, "a", 10, [10])) for _ in range(3 * LONG_QUEUE_COUNT)]
        await asyncio.sleep(0.1)
        await upload(budget, "b", 1, [1])
        assert holder.cut_s < LONG_QUEUE_INTERVAL_S
        await asyncio.gather(*crowd)

    run_virtually(main())


def test_requests_in_a_long_queue_time_out_on_time() -> None:
    async def main() -> None:
        budget = ByteBudget("test", 10, 3.0)
        await budget.take(10, Caller("a", is_waited_for=True))
        crowd = [budget.take(10, Caller("a")) for _ in range(3 * LONG_QUEUE_COUNT)]
        assert all(isinstance(one, Overloaded) for one in await asyncio.gather(*crowd, return_exceptions=True))
        assert asyncio.get_running_loop().time() == pytest.approx(3.0)

    run_virtually(main())
