"""`dynafs status --probe` names what keeps clients from working, and leaves nothing behind."""

import asyncio
import json
import signal
import ssl
from contextlib import asynccontextmanager
from subprocess import PIPE

import boto3
import pytest
from aiohttp import web

from dynafs.client import DynafsClient
from dynafs.core.files.notifications import NotificationRule
from dynafs.launch.dev_certificate import prepare_certificate
from tests.support.cli.in_process import dynafs
from tests.support.commands import start_command
from tests.support.ports import free_port
from tests.support.reverse_proxies import printed, running
from tests.support.s3.servers import TOKEN, S3Client
from tests.support.waiting import until

ALL_STEPS = ["resolve", "connect", "clock", "signature", "limit", "small", "multipart"]
PASS = "proxy_pass http://$dynafs;"
HOST = "proxy_set_header Host $http_host;"
JUMP = "return 418;"
CACHE = f"{PASS} proxy_cache all; proxy_cache_valid 200 1m;"
#: {name: what is replaced in the manual's configuration and by what, the step that fails, its text, its cure}
BROKEN = {
    "host": ("$http_host", "$host", "signature", "arrives as '127.0.0.1'", "Host $http_host"),
    "names": ("ignore_invalid_headers off;", "", "signature", "meta-file_name is dropped", "ignore_invalid_headers"),
    "header": (HOST, f'{HOST} proxy_set_header Authorization "";', "signature", "authorization was dropped", "pass"),
    "added": (HOST, f"{HOST} proxy_set_header X-Amz-Acl private;", "signature", "header was added", "add no header"),
    "path": (JUMP, "proxy_pass http://dynafs_s3/;", "signature", "the path is rewritten", "after proxy_pass"),
    "head": (PASS, CACHE, "signature", "HEAD is turned into GET", "proxy_cache off"),
    "range": (PASS, f"{CACHE} proxy_cache_convert_head off;", "signature", "range is dropped", "proxy_cache off"),
    "limit": ("client_max_body_size 0;", "", "limit", "refuses bodies of 8 MiB", "client_max_body_size 0"),
    "gzip": ("gzip off;", "", "small", "comes back compressed", "gzip off"),
    "delete": (PASS, f"{PASS} limit_except GET PUT POST {{ deny all; }}", "small", "DELETE got 403 from nginx", "log"),
    "etag": (PASS, f"{PASS} proxy_hide_header ETag;", "small", "header etag of the response", "unchanged"),
    "post": (JUMP, f"if ($arg_partNumber = 2) {{ return 502; }} {JUMP}", "multipart", "PUT got 502", "error log"),
}


class Site:
    """A cluster whose nodes offer S3, and in which a user has an object."""

    def __init__(self, cluster):
        self.cluster, self.ports = cluster, {name: free_port() for name in cluster.names}
        self.url = cluster.url()

    async def start(self):
        for name, port in self.ports.items():
            await self.cluster.launch(name, s3={"listen": f"127.0.0.1:{port}"})
        async with self.client() as client:

            async def is_healthy():
                return (await client.status()).verdict == "healthy"

            await until(is_healthy)
            await client.put("dynafs-probe-results", "mine", b"a")
        return self

    def client(self):
        return DynafsClient(self.url, TOKEN, is_ring_aware=False)

    async def probe(self, *arguments, token=TOKEN):
        code, output, errors = await dynafs("status", "--probe", *arguments, "--json", "--token", token, url=self.url)
        assert errors == ""
        return code, json.loads(output)

    async def stored(self):
        """Return the names of all keys, buckets, objects and multipart uploads."""
        async with self.client() as client:
            names = [key.id for key in await client.keys()]
            made = await client.make_key("lister", grants={"*": ("read", "write")})
            s3 = S3Client(f"http://127.0.0.1:{self.ports['n1']}", made.key.id, made.secret)
            async for bucket in client.buckets():
                uploads = (await s3.list_multipart_uploads(Bucket=bucket)).get("Uploads", ())
                names += [bucket, *[one.path async for one in client.list(bucket)], *(one["Key"] for one in uploads)]
            s3.boto.close()
            await client.revoke_key(made.key.id)
        return sorted(names)

    @asynccontextmanager
    async def behind_nginx(self, folder, changes):
        """Yield {name: URL} of one server for each change of the manual's configuration."""
        ports, sites = {name: free_port() for name in changes}, []
        for name, (old, new, *_) in changes.items():
            text = printed("nginx", [ports[name], *[self.ports["n1"]] * 3], [free_port()] * 4)
            upstreams, _, server = text.partition("\nserver {")
            assert old in server
            sites.append("server {" + server.replace(old, new).replace("$dynafs", "dynafs_s3"))
        text = "\n".join(["proxy_cache_path cache keys_zone=all:1m;", upstreams, *sites])
        async with running("nginx", text, folder / "nginx", ports.values()):
            yield {name: f"http://127.0.0.1:{port}" for name, port in ports.items()}


@pytest.fixture
async def site(make_cluster, monkeypatch):
    monkeypatch.setattr("dynafs.http.access.audit.WRONG_KEY_DELAY_S", 0)
    return await Site(make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN})).start()


async def test_broken_proxies_are_diagnosed(site, tmp_path):
    before = await site.stored()
    working = {
        "discreet": (PASS, f"{PASS} proxy_hide_header X-Amz-Request-Id;"),
        "large": ("client_max_body_size 0;", "client_max_body_size 100m;"),
    }
    async with site.behind_nginx(tmp_path, BROKEN | working) as urls:
        for name, (_, _, step, text, cure) in BROKEN.items():
            code, found = await site.probe(urls[name])
            assert (code, found["verdict"], found["addresses"][0]["failed"]) == (2, "unavailable", step), found
            assert text in found["problems"][0]["text"]
            assert cure in found["next_step"]
        code, found = await site.probe(urls["discreet"])
        assert (code, found["problems"], found["addresses"][0]["passed"]) == (0, [], ALL_STEPS)
        code, output, _ = await dynafs("status", "--probe", urls["large"], "--token", TOKEN, url=site.url)
        assert code == 1
        assert "but not the 5 GiB" in output
        assert f"Probed:     {urls['large']}: {', '.join(ALL_STEPS)}\nNext:       remove the proxy's limit" in output
    assert await site.stored() == before


async def test_a_proxy_that_fails_clients_which_sign_a_length_of_0_is_named(site, tmp_path):
    changes = {
        "refuses": (PASS, f"{PASS} set $seen $request_method$http_content_length; if ($seen = GET0) {{ return 400; }}")
    }
    async with site.behind_nginx(tmp_path, changes) as urls:
        code, found = await site.probe(urls["refuses"])
    assert (code, found["verdict"]) == (1, "warning")
    assert "clients that sign Content-Length: 0" in found["problems"][0]["text"]


async def test_key_with_few_rights_gets_as_far_as_they_allow(site, tmp_path):
    async with site.client() as client:
        made = await client.make_key("monitor", key_id="mon.itor", grants={"dynafs-probe": ("read", "write")})
    token = f"mon.itor.{made.secret}"
    async with site.behind_nginx(tmp_path, {name: BROKEN[name] for name in ("head", "post")}) as urls:
        code, found = await site.probe(urls["head"], token=token)
        assert "HEAD is turned into GET" in found["problems"][0]["text"]
        code, found = await site.probe(urls["post"], token=token)
        assert (code, found["cluster"], found["addresses"][0]["passed"]) == (1, None, ALL_STEPS[:-2])
        assert "dynafs mb dynafs-probe" in found["next_step"]

        async with site.client() as client:
            await client.put("dynafs-probe", "dynafs-probe-mine/a", b"a")
            before = await site.stored()
            code, found = await site.probe(urls["post"], token=token)
            assert (code, found["addresses"][0]["failed"], len(found["problems"])) == (2, "multipart", 1)
            assert await site.stored() == before

            # Temporary credentials sign with their token.
            direct = f"http://127.0.0.1:{site.ports['n1']}"
            sts = boto3.client(
                "sts", "us-east-1", endpoint_url=direct, aws_access_key_id="mon.itor", aws_secret_access_key=made.secret
            )
            role = {"RoleArn": "arn:aws:iam::000000000000:role/any", "RoleSessionName": "probe"}
            session = (await asyncio.to_thread(sts.assume_role, **role))["Credentials"]
            sts.close()
            temporary = "{AccessKeyId}.{SecretAccessKey}.{SessionToken}".format(**session)
            assert (await site.probe(direct, token=temporary))[0] == 0

            await client.set_target("hook", f"http://127.0.0.1:{free_port()}/")
            await client.set_notifications(
                "dynafs-probe", [NotificationRule(target="hook", events=("s3:ObjectCreated:*",))]
            )
            _, found = await site.probe(direct, token=token)
            assert found["addresses"][0]["passed"] == ALL_STEPS[:-2]
            await client.set_notifications("dynafs-probe", [])

            # Deletes would leave versions.
            await client.set_versioning("dynafs-probe", "enabled")
            _, found = await site.probe(urls["post"], token=token)
            assert found["addresses"][0]["passed"] == ALL_STEPS[:-2]


async def test_every_node_is_probed_and_no_bucket_is_made_while_one_is_down(make_cluster):
    site = await Site(make_cluster(healing={"anti_entropy_after_return_s": 0.1})).start()
    before = await site.stored()
    _, found = await site.probe()
    written = {one["url"]: one["nodes"] for one in found["addresses"] if one["passed"] == ALL_STEPS}
    assert written == {f"http://127.0.0.1:{port}": [name] for name, port in site.ports.items()}
    assert found["problems"] == found["cluster"]["problems"]

    await site.cluster.stop("n3")
    code, found = await site.probe()
    assert (code, found["verdict"]) == (1, "degraded")
    assert "could not be deleted again without n3" in str(found["problems"])
    assert await site.stored() == before

    assert (await dynafs("mb", "dynafs-probe", "--token", TOKEN, url=site.url))[0] == 0
    _, found = await site.probe()
    assert [one["nodes"] for one in found["addresses"] if one["passed"] == ALL_STEPS] == [["n1"], ["n2"]]
    assert await site.stored() == sorted([*before, "dynafs-probe"])


async def test_a_probe_that_has_written_nothing_does_not_claim_every_step(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    _, output, _ = await dynafs("status", "--probe", url=cluster.url())
    assert "Not every step of a client could be tried." in output


async def test_wrong_addresses_certificates_and_clocks_are_named(make_cluster, tmp_path):
    closed = f"127.0.0.1:{free_port()}"
    site = await Site(make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN, "advertise": closed})).start()
    code, found = await site.probe()
    assert (code, found["cluster"]["verdict"]) == (2, "healthy")
    assert found["problems"][0]["text"] == f"http://{closed} (n1) fails at the step 'connect': connection refused"
    assert "--advertise" in found["next_step"]

    async def in_the_past(_):
        return web.Response(headers={"Date": "Thu, 01 Jan 2015 00:00:00 GMT"})

    (tmp_path / "tls").mkdir()
    files, context = prepare_certificate(tmp_path / "tls"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.certificate, files.key)
    runner, port = web.ServerRunner(web.Server(in_the_past)), free_port()
    await runner.setup()
    await web.TCPSite(runner, ["127.0.0.1", "127.0.0.2"], port, ssl_context=context).start()
    trusting = "--ca", files.authority
    for arguments, step, cure in (
        ([f"http://{'a' * 64}.invalid"], "resolve", "DNS"),  # too long to be looked up anywhere
        ([f"https://127.0.0.1:{port}"], "certificate", "--ca"),
        ([f"https://127.0.0.2:{port}", *trusting], "certificate", "http.tls_names"),
        ([f"https://127.0.0.1:{site.ports['n1']}"], "certificate", "use http://"),
        ([f"https://127.0.0.1:{port}", *trusting], "clock", "NTP"),
        ([site.url], "signature", "s3.listen"),
    ):
        code, found = await site.probe(*arguments)
        assert (code, found["addresses"][0]["failed"]) == (2, step), found
        assert cure in found["next_step"]
    await runner.cleanup()
    for arguments in (["--probe", f"{site.url}/bucket"], ["--probe", "nonsense"], [site.url]):
        code, output, errors = await dynafs("status", *arguments, url=site.url)
        assert (code, output) == (2, "")
        assert errors.startswith("error: ")


@pytest.mark.parametrize("has_bucket", [False, True])
async def test_nothing_stays_of_a_probe_that_is_interrupted_or_killed(site, tmp_path, has_bucket):
    if has_bucket:
        await dynafs("mb", "dynafs-probe", "--token", TOKEN, url=site.url)
    before, held, port = await site.stored(), asyncio.Queue(), free_port()
    server = await asyncio.start_server(lambda _, writer: held.put_nowait(writer), "127.0.0.1", port)
    # The second part never gets a response.
    stuck = {"stuck": (PASS, f"{PASS} if ($arg_partNumber = 2) {{ proxy_pass http://127.0.0.1:{port}; }}")}
    command = "status", "--url", site.url, "--token", TOKEN, "--probe"
    direct = f"http://127.0.0.1:{site.ports['n1']}"
    async with server, site.behind_nginx(tmp_path, stuck) as urls:
        for number in (signal.SIGINT, signal.SIGKILL):
            process = await start_command(*command, urls["stuck"], stdin=PIPE, stdout=PIPE, stderr=PIPE)
            writer = await asyncio.wait_for(held.get(), 60)
            during = await site.stored()
            assert during != before
            if number == signal.SIGKILL:
                assert (await site.probe(direct))[0] == 0
                assert await site.stored() == during, "another probe has disturbed this one"
            process.send_signal(number)
            await process.communicate()
            writer.close()
            assert await site.stored() == (during if number == signal.SIGKILL else before)
    assert (await site.probe(direct))[0] == 0
    assert await site.stored() == before
