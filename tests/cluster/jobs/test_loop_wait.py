"""A node's throttle sees the wait for the event loop, and sets no timer without need. In virtual time."""

import asyncio

import pytest

from dynafs.cluster.jobs.loop_wait import LoopWait
from dynafs.cluster.jobs.throttle import Throttle
from dynafs.sim.environment.loop import run_virtually

pytestmark = pytest.mark.everyday


def test_job_that_holds_the_loop_slows_down_although_handlers_are_quick():
    async def main():
        loop, held_s, timers = asyncio.get_running_loop(), 0.0, []
        call_later = loop.call_later

        def now_s():
            return loop.time() + held_s

        def note_timer(delay_s, callback, *arguments, **named):
            if isinstance(getattr(callback, "__self__", None), LoopWait):
                timers.append(delay_s)
            return call_later(delay_s, callback, *arguments, **named)

        async def pass_time(seconds, *, has_clients, step_s=None):
            """Return the timers that were set. step_s: for how long a job holds the loop, None without a job."""
            nonlocal held_s
            timers.clear()
            for _ in range(20 * seconds):
                await asyncio.sleep(0.05)
                if has_clients:
                    throttle.add("read", 0.002)
                if step_s is not None:
                    throttle.share()
                    held_s += step_s
            return len(timers)

        loop.call_later = note_timer
        throttle = Throttle(now_s, LoopWait(now_s).percentile_s)
        assert not await pass_time(3, has_clients=False, step_s=0)
        await pass_time(3, has_clients=False)
        assert not await pass_time(3, has_clients=True)
        await pass_time(3, has_clients=True, step_s=0.001)
        assert throttle.share() == 1
        await pass_time(3, has_clients=True, step_s=0.03)
        assert throttle.share() <= 0.25
        await pass_time(2, has_clients=False)
        assert not await pass_time(3, has_clients=False)

    run_virtually(main())
