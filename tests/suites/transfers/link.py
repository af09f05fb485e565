"""An HTTP proxy in front of a node, which lets one request fail and acts at that moment."""

import re
from contextlib import asynccontextmanager

from aiohttp import ClientSession, web
from yarl import URL

PART = 64 << 10
#: They give the console small parts and short pauses.
CONSOLE_EDITS = {"sending.js": (b"16 * 1024 * 1024", b"%d" % PART), "retries.js": (b"[500, 1000,", b"[0, 0,")}
REFUSALS = {
    "busy": (503, {"code": "overloaded"}),
    "overtaken": (503, {"code": "overloaded", "overtaken": True}),
    "interrupted": (400, {"code": "request_invalid"}),
}


async def nothing():
    pass


class Link:
    """requests: the lines of all since `plan`. has_struck: whether the planned request has come."""

    def __init__(self, node_url, session):
        self._node_url, self._session = node_url, session
        self.url = ""
        self.plan("no request", "none")

    def plan(self, pattern, fault, meanwhile=nothing):
        self._pattern, self._fault, self._meanwhile = pattern, fault, meanwhile
        self.requests = []
        self.has_struck = False

    async def serve(self, request):
        if request.path == "/v1/ring/owners":  # with them, clients would go round this proxy
            return web.Response(status=404)
        if request.path == "/chooser":
            return web.Response(text="<input type=file>", content_type="text/html")
        line = f"{request.method} {request.path}"
        self.requests.append(line)
        try:
            body = await request.read()
        except ConnectionError:
            return web.Response(status=400)
        if self.has_struck or not re.fullmatch(self._pattern, line):
            return await self._forward(request, body)
        self.has_struck = True
        return await self._strike(request, body, self._fault)

    async def _strike(self, request, body, fault):
        if fault in REFUSALS:
            status, error = REFUSALS[fault]
            response = web.json_response({"error": {"message": fault, **error}}, status=status)
        elif fault == "request lost":
            response = web.Response()
        else:
            response = await self._forward(request, body)
        await self._meanwhile()
        if fault == "response cut":
            half = web.StreamResponse(status=response.status, headers=response.headers)
            await half.prepare(request)
            await half.write(response.body[: len(response.body) // 2])
            response = half
        if fault in ("request lost", "response cut") and request.transport:
            request.transport.close()
        return response

    async def _forward(self, request, body):
        headers = {name: value for name, value in request.headers.items() if name != "Transfer-Encoding"}
        headers["Accept-Encoding"] = "identity"
        url = URL(self._node_url + request.raw_path, encoded=True)
        async with self._session.request(request.method, url, headers=headers, data=body or None) as response:
            body = await response.read()
        if edit := CONSOLE_EDITS.get(request.url.name):
            assert edit[0] in body
            return web.Response(body=body.replace(*edit), content_type="text/javascript")
        return web.Response(status=response.status, headers=response.headers, body=body)


@asynccontextmanager
async def open_link(node_url):
    async with ClientSession(skip_auto_headers=["Content-Type"]) as session:
        link = Link(node_url, session)
        runner = web.ServerRunner(web.Server(link.serve, access_log=None), shutdown_timeout=0.1)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        link.url = f"http://127.0.0.1:{runner.addresses[0][1]}"
        try:
            yield link
        finally:
            await runner.cleanup()
