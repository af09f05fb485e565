"""The programs in the documentation work as they are."""

import asyncio
import re
from pathlib import Path
from typing import Any

import pytest

import dynafs
from tests.support.s3.servers import SECRET

PAGE = Path(dynafs.__file__).parent / "docs/s3.md"


@pytest.mark.usefixtures("events")  # else the node may log between the printed lines
async def test_programs_in_the_documentation(start_s3, monkeypatch: pytest.MonkeyPatch, capsys) -> None:
    server = await start_s3()
    await (await server.client("operator", rights={"*": ("admin",)})).create_bucket(Bucket="photos")
    await server.client("dev", rights={"photos": ("read", "write")})
    settings = {"ENDPOINT_URL": server.url, "ACCESS_KEY_ID": "dev", "SECRET_ACCESS_KEY": SECRET}
    for name, value in {**settings, "DEFAULT_REGION": "us-east-1"}.items():
        monkeypatch.setenv(f"AWS_{name}", value)
    program = "\n".join(re.findall(r"```python\n(.+?)```", PAGE.read_text(), re.DOTALL))
    names: dict[str, Any] = {}
    await asyncio.to_thread(exec, program, names)
    names["s3"].close()
    assert names["body"] == b"a picture"
    assert names["form"]["fields"]["key"] == "in/${filename}"
    assert "2026/cat.jpg 9\n2026/dog.jpg 11\n" in capsys.readouterr().out
