"""The procedure for a lost cluster secret."""

import json
import re

from tests.support.lost_nodes import FILES, request, run, wait_for
from tests.support.stored_files import command, read_back, running, store


async def test_unreadable_keys_are_named_and_reissued(tmp_path):
    async def read_with(made):
        headers = {"Authorization": f"Bearer {made['key']['id']}.{made['secret']}"}
        return await request(cluster, "n1", "/v1/files/demo/f10", headers=headers)

    async with running(tmp_path) as cluster:
        await store(cluster, FILES)
        keys = [json.loads(await run(cluster, f"key create {name} --allow demo=read --json")) for name in "abc"]
        kept, replaced, untouched = (made["key"]["id"] for made in keys)
        await cluster.stop()
        config = cluster.configs["n1"]
        former = re.search(r'secret = (".*")', config.read_text())[1]
        config.write_text(config.read_text().replace(former, '"a new cluster secret"'))
        await cluster.start()

        assert (await read_with(keys[0]))[0] == 401
        problems, listed = await run(cluster, "ring check", code=1), await run(cluster, "key list")
        for key_id in (kept, replaced, untouched):
            assert key_id in problems
            assert f"{key_id} cannot be opened" in listed

        arguments = ("key", "reissue", kept, "--secret-stdin", "--url", cluster.url("n1"))
        code, output = await command(*arguments, answer="\N{BYTE ORDER MARK}" + keys[0]["secret"] + "\r\n")
        assert (code, keys[0]["secret"] in output) == (0, False), output
        keys[1] = json.loads(await run(cluster, f"key reissue {replaced} --json"))
        assert "works" in await run(cluster, f"key reissue {kept}", code=1)
        assert f"cluster.secret: {untouched}." in await run(cluster, "ring check", code=1)

        # The former secret turns up after all.
        settings = config.read_text()
        for text, outcome in (
            (settings.replace("[cluster]", f"[cluster]\nsecret_previous = {former}"), "remove secret_previous"),
            (settings, "up and agree"),
        ):
            await cluster.stop()
            config.write_text(text)
            await cluster.start()
            await wait_for(cluster, "ring check", outcome)
        for made in keys:
            assert await read_with(made) == (200, FILES["f10"])
        await read_back(cluster, FILES)
