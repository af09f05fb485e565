"""Plans whose buckets send events."""

import asyncio
import random
from collections.abc import Iterable, Sequence
from dataclasses import replace

import msgspec

from dynafs.core.files.notifications import NotificationRule
from dynafs.services import Services
from dynafs.sim.checks.history import History
from dynafs.sim.client import SimClient
from dynafs.sim.environment.network import NetworkConditions
from dynafs.sim.environment.world import World
from dynafs.sim.plan import Plan, draw_plan
from dynafs.sim.versions.plan import draw_versioned_plan


def draw_event_plan(seed: int) -> Plan:
    """Draw a plan with events; every third one has a versioned bucket. In half of them, three events fill a page."""
    plan = draw_versioned_plan(seed) if seed % 3 == 2 else draw_plan(seed)
    caps = plan.options.caps | ({"EVENT_PAGE_BYTES": 300} if seed % 2 else {})
    return msgspec.structs.replace(plan, options=replace(plan.options, caps=caps), has_events=True)


def url_of(target: str) -> str:
    """Return the URL of a simulated target."""
    return f"http://{target}.invalid/"


async def subscribe(world: World, history: History, buckets: Iterable[str], targets: Sequence[str] = ("hook",)) -> None:
    """Send all events of some buckets to some targets. The network is reliable meanwhile."""

    async def work(services: Services) -> None:
        for target in targets:
            await services.targets.put(target, url_of(target))
        for bucket in buckets:
            await services.buckets.find_or_make(bucket)
            await services.notifications.replace(bucket, tuple(NotificationRule(target=one) for one in targets))
            history.subscribed[bucket] = [url_of(target) for target in targets]

    conditions = world.network.conditions
    world.network.conditions = NetworkConditions()
    await world.wait_connected()
    await SimClient(world, history, "operator", patience_s=120.0).ask(world.names[0], work)
    world.network.conditions = conditions


async def subscribe_plan(world: World, history: History, plan: Plan) -> None:
    """Subscribe to the buckets that stay, and let the webhook fail: never, at random, for a while, or to the end."""
    steps = [step for steps in plan.clients for step in steps]
    dropped = {step.bucket for step in steps if step.kind == "drop"}
    await subscribe(world, history, sorted({step.bucket for step in steps} - dropped))
    rng = random.Random(f"{plan.options.seed} webhook")  # noqa: S311
    webhooks = world.webhooks
    share = rng.choice([0.0, 0.3, 1.0, 1.0])
    webhooks.refuses = lambda _: rng.random() < share
    webhooks.delay_s = rng.choice([0.002, 0.002, 0.2])
    if rng.random() < 0.3:
        webhooks.silent.add(url_of("hook"))
    if rng.random() < 0.5:
        asyncio.get_running_loop().call_later(rng.uniform(1, 30), webhooks.heal)
