"""Bugs in asking each node only about its share."""

from dynafs.background.rejoin.stray_survey import StraySurvey
from dynafs.objects.catalog.listing import _Round


def _horizon_of_full_pages(self: _Round) -> bytes | None:
    """Take a page with fewer rows than the whole listing wants for its node's last one."""
    full = [page for page in self.pages if len(page.records) >= self.request.limit]
    return min((page.horizon for page in full if page.horizon is not None), default=None)


async def _assume_empty(self: StraySurvey, node, partitions, view) -> list[int]:
    """Assume that only owners and fallbacks have records."""
    return []


LARGE_CLUSTER_PLANTS = {
    "share-taken-for-all-rows": [(_Round, "horizon", _horizon_of_full_pages)],
    "strays-ignored": [(StraySurvey, "_not_empty", _assume_empty)],
}
