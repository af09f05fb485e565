"""The programs in the documentation work as they are."""

import asyncio
import re
from pathlib import Path
from typing import Any

import pytest
import urllib3

import dynafs
from tests.support.s3.servers import SECRET

PAGE = Path(dynafs.__file__).parent / "docs/s3.md"


async def test_programs_in_the_documentation(start_s3, monkeypatch: pytest.MonkeyPatch) -> None:
    server = await start_s3()
    admin = await server.client("operator", rights={"*": ("admin",)})
    await admin.create_bucket(Bucket="photos")
    await server.client("dev", rights={"photos": ("read", "write")})
    settings = {"ENDPOINT_URL": server.url, "ACCESS_KEY_ID": "dev", "SECRET_ACCESS_KEY": SECRET}
    for name, value in {**settings, "DEFAULT_REGION": "us-east-1"}.items():
        monkeypatch.setenv(f"AWS_{name}", value)
    program = "\n".join(re.findall(r"```python\n(.+?)```", PAGE.read_text(), re.DOTALL))
    names: dict[str, Any] = {}
    await asyncio.to_thread(exec, program, names)
    names["s3"].close()
    form = names["form"]
    fields = {**form["fields"], "file": ("cat.jpg", b"a picture")}
    await asyncio.to_thread(urllib3.request, "POST", form["url"], fields=fields)
    stored = await admin.head_object(Bucket="photos", Key="in/cat.jpg")
    assert stored["ContentLength"] == len(b"a picture")
