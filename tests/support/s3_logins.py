"""Single S3 requests, without retries, to a node that runs as a process."""

import aiohttp
from yarl import URL

from tools.bench.s3_requests import Signer

FIRST, SECOND, SECRET_CHANGED = ("sample", "password"), ("second", "a-second-secret"), ("sample", "a-changed-secret")


async def s3_status(port, login, method="GET", path="/", *, scheme="http", host="127.0.0.1", **options):
    url, _ = Signer(*login)._replace(is_presigned=True).sign(method, f"{scheme}://{host}:{port}{path}")
    target = URL(url.replace(host, "127.0.0.1", 1), encoded=True)
    async with (
        aiohttp.ClientSession(headers={"Host": f"{host}:{port}"}) as session,
        session.request(method, target, skip_auto_headers=["Content-Type"], **options) as response,
    ):
        return response.status
