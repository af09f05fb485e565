"""The program on the page of the Python client works as it is."""

import asyncio
import re
from importlib.resources import files


async def test_example_stores_reads_and_lists_a_file(cluster, capsys) -> None:
    page = files("dynafs").joinpath("docs/python.md").read_text(encoding="utf-8")
    [program] = re.findall(r"```python\n(.+?)```", page, re.DOTALL)
    [url] = re.findall(r'http://[^"]+', program)
    await asyncio.to_thread(exec, program.replace(url, cluster.url()), {})
    assert {"5 b'hello'", "hello.txt"} <= {*capsys.readouterr().out.splitlines()}
