"""What `dynafs stat` shows of a file."""

import json

from tests.support.cli.in_process import dynafs
from tests.support.cli.terminals import on_terminal


async def test_tags_are_shown_on_a_terminal_and_in_json_but_not_in_a_pipe(make_cluster, session) -> None:
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.launch("n1")
    url, tags = cluster.url(), {"project": "lake 2026"}
    (await session.put(f"{url}/v1/files/demo/a", data=b"a")).release()
    (await session.put(f"{url}/v1/tags/demo/a", json={"tags": tags})).release()
    assert json.loads((await dynafs("stat", "demo/a", "--json", url=url))[1])["tags"] == tags
    code, piped, _ = await dynafs("stat", "demo/a", url=url)
    assert (code, "project" in piped) == (0, False)
    assert "tag project   lake 2026" in await on_terminal("stat", "demo/a", url=url)
