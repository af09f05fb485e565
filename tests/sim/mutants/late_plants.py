"""Bugs in the rule for requests whose client has gone."""

from dynafs.coordinator import late_writes
from dynafs.coordinator.late_writes import LateWrites
from dynafs.membership.clock_lag import ClockLag

_check = LateWrites.check


async def _trust_earlier_read(self, *arguments, **options):
    await _check(self, *arguments, **options | {"is_current": True})


def _assume_queue(self, stated_ms, real=LateWrites.forwarding_sender, **_):
    return real(self, stated_ms, has_queue=True)


async def _skip(_):
    pass


LATE_PLANTS = {
    "abandoned-request-runs": [(LateWrites, "passes", lambda *_: True)],
    "abandoned-request-trusts-old-read": [(LateWrites, "check", _trust_earlier_read)],
    "abandoned-request-trusts-clocks": [(ClockLag, "measure", _skip)],
    "abandoned-request-outruns-close": [(late_writes, "_settle", _skip)],
    "abandoned-request-trusts-queue": [(LateWrites, "forwarding_sender", _assume_queue)],
    "abandoned-request-runs-at-owner": [(LateWrites, "time_to_state_ms", lambda _: 0)],
}
