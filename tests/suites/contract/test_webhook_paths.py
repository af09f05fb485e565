"""The path of a webhook is a secret, as with chat services."""

import msgspec
import pytest

from dynafs.admin.notices.ledger import LEDGER_FACT
from dynafs.api.notifications import TargetSpec
from dynafs.api.spec import Spec
from dynafs.client import DynafsClient
from dynafs.cluster.coordinator.commit import UNSTAMPED
from dynafs.core.files import Version, VersionKind
from dynafs.core.files.version import UPLOAD_ID_SIZE_BYTES
from dynafs.core.files.write_condition import WriteCondition
from tests.support.cli.in_process import dynafs
from tests.support.contract.deployment import TOKEN, deploy
from tests.support.contract.receiver import receiver
from tests.support.local_cluster import LocalCluster
from tests.support.s3.servers import SINGLE
from tests.support.waiting import until

PATH, RECORD = "T0KEN-in-the-path", b".targets\0all"


async def record(services):
    return (await services.records.read(RECORD, services.own_quorum)).newest


async def test_the_path_is_never_shown_and_survives_an_export(tmp_path, monkeypatch):
    async with deploy(tmp_path / "site", 1) as site, receiver() as hook:

        async def run(*words, code=0):
            found, *texts = await dynafs(*map(str, words), "--token", TOKEN, url=site.url)
            assert found == code, texts
            assert PATH not in "".join(texts)
            return "".join(texts)

        url, spec, private = f"{hook.url}/{PATH}", tmp_path / "store.toml", tmp_path / "url"
        assert hook.url.removesuffix("hook") in await run("target", "set", "ops", url, "--status")
        await run("target", "set", "ops", "--no-status")
        await run("target", "list", "--json")
        spec.write_text(await run("export"))
        assert await run("apply", "-f", spec, "--prune", "--yes") == "no changes\n"
        await run("export", "-o", tmp_path / "full.toml", "--secrets", tmp_path / "secrets")
        assert PATH not in (tmp_path / "full.toml").read_text()

        await run("target", "remove", "ops")
        assert "real path" in await run("apply", "-f", spec, code=1)
        await run("apply", "-f", tmp_path / "full.toml")
        await run("target", "test", "ops")

        private.write_text(f"{url}/file\n")
        private.chmod(0o600)
        monkeypatch.setenv("HOOK_URL", f"{url}/variable")
        for source in ('url_file = "url"', 'url_env = "HOOK_URL"'):
            spec.write_text(f"[targets.ops]\n{source}\n")
            assert "~ targets.ops.url" in await run("apply", "-f", spec)
            await run("target", "test", "ops")
        spec.write_text(f'[targets.ops]\nurl = "{url}"\nurl_file = "url"\n')
        assert "either url or url_file" in await run("apply", "-f", spec, code=2)

        assert [request.path.partition(PATH)[2] for request, _ in hook.accepted] == ["", "/file", "/variable"]
        assert PATH not in repr(await site.audit_lines("ops"))
        assert PATH.encode() not in (await record(site.cluster.nodes["n1"].services)).inline


@pytest.mark.parametrize("query", ["", "?code=1"])
async def test_a_path_that_an_earlier_release_stored_gets_sealed(tmp_path, query):
    cluster = LocalCluster(tmp_path, **SINGLE)
    async with receiver() as hook:
        url = f"{hook.url}/{PATH}"
        shown_before = f"{url}?(hidden)" if query else url
        try:
            await cluster.start()
            services = cluster.nodes["n1"].services
            await services.targets.put("ops", url + query, gets_status=True)
            current = await record(services)
            stored = msgspec.msgpack.decode(current.inline)
            stored["ops"]["shown_url"] = shown_before
            if not query:
                stored["ops"].pop("sealed", None)
            draft = Version(
                UNSTAMPED, VersionKind.FILE, bytes(UPLOAD_ID_SIZE_BYTES), inline=msgspec.msgpack.encode(stored)
            )
            condition = WriteCondition(if_match='""', upload_id=current.upload_id)
            await services.committer.commit_if(RECORD, draft, condition, services.own_quorum)
            await services.targets.on_status_change()
            await cluster.stop()

            await cluster.start()
            services = cluster.nodes["n1"].services

            async def is_sealed():
                return PATH.encode() not in (await record(services)).inline + cluster.nodes["n1"].store.fact(
                    LEDGER_FACT
                )

            await until(is_sealed)
            async with DynafsClient(cluster.url()) as client:
                assert (await client.apply_spec(Spec(targets={"ops": TargetSpec(url=shown_before)}))).changes == []
                await client.test_target("ops")
            assert hook.accepted[-1][0].path_qs == f"/hook/{PATH}{query}"
        finally:
            await cluster.stop()
