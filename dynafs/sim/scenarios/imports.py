"""Imported versions: they keep their order, dates and aliases, whatever becomes of single writes."""

from contextlib import suppress
from functools import partial
from uuid import UUID

from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.files import FileName, Version, VersionKind
from dynafs.core.files.history.origins import Origin
from dynafs.core.files.version import UNSTAMPED
from dynafs.core.files.versioning import VersioningMode
from dynafs.errors import PreconditionFailed
from dynafs.services import Services
from dynafs.sim.scenarios.conditions import SMALL_WORLD
from dynafs.sim.scenarios.stage import Stage, expect, scenario

NAME = FileName("imported", "f")
#: Two of them are from one millisecond.
ORIGINS = [Origin(hybrid_time(1000 + number // 2) + number % 2, str(UUID(int=number + 1))) for number in range(4)]


async def _add(services: Services, origin: Origin) -> None:
    body = origin.version_id.encode()
    draft = Version(UNSTAMPED, VersionKind.FILE, size_bytes=len(body), etag=origin.version_id)
    with suppress(PreconditionFailed):
        await services.imports.add(NAME, origin, draft, body)


async def _check_history(services: Services) -> None:
    listed = (await services.history.versions_of(NAME, "", 2 * len(ORIGINS))).versions
    found = [Origin(one.version.number, one.version.s3_id) for one in reversed(listed)]
    expect(found == ORIGINS, f"the imported versions are {found}")
    for origin in ORIGINS:
        version = await services.gateway.newest(NAME, await services.aliases.resolve(NAME, origin.version_id))
        expect(version.etag == origin.version_id, "an alias names another version")


@scenario(SMALL_WORLD)
async def imported_versions_arrive_twice_and_late(stage: Stage) -> None:
    """Each write of an import is repeated through another node, also after later versions."""
    ask = stage.client.ask
    await ask("n1", lambda services: services.buckets.find_or_make(NAME.bucket))
    await ask("n1", lambda services: services.versioning.set_mode(NAME.bucket, VersioningMode.ENABLED))
    for count, origin in enumerate(ORIGINS):
        await ask("n1", partial(_add, origin=origin))
        for repeated in (origin, ORIGINS[count // 2]):
            await ask("n2", partial(_add, origin=repeated))
    for node in stage.world.running:
        await ask(node, _check_history)
