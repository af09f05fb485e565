"""Lifecycle rules rest while a store is being imported."""

from dynafs.core.files import FileName
from dynafs.from_minio.importing.client_changes import stored_names
from tests.support.imported_stores import store  # noqa: F401
from tests.support.waiting import until
from tests.support.xl_volumes import XlVolume

EXPIRY = b"<LifecycleConfiguration><Rule><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>"  # noqa: E501


async def test_even_an_ordered_run_deletes_nothing_before_the_store_serves(store, tmp_path):  # noqa: F811
    volume = XlVolume(tmp_path / "minio")
    volume.make_bucket("logs", LifecycleConfigXML=EXPIRY)
    volume.put("logs/old", b"due")
    services = store.services
    services.status.is_importing = True
    assert await store.take_over(volume.drives)
    job = services.lifecycle.job

    async def run_and_list():
        await services.lifecycle.waits.end_all(0)
        runs = job.status.runs
        job.run_now()
        await until(lambda: job.status.runs > runs and job.status.state == "idle")
        return [name async for name in stored_names(services)]

    assert await run_and_list() == [FileName("logs", "old")]
    services.status.is_importing = False
    assert await run_and_list() == []
