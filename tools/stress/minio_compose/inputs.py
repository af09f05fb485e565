"""Small inputs from public deployments of MinIO: variables, command lines and start scripts.

Each runs on the real MinIO, which shows that it is fair, then on dynafs with MinIO's volume, and on dynafs with a new
one. The script always runs in our image, in a container of its own, where the alias `store` has the root's key.
"""

import sys
from collections.abc import Mapping
from typing import NamedTuple

from tools.stress.minio_compose.engine import Engine
from tools.stress.minio_compose.group import PROBE, ROOT_KEY, Group, health_check
from tools.stress.progress import print_step

_ALIAS = 'mc alias set store http://$HOST:9000 "$MINIO_ROOT_USER" "$MINIO_ROOT_PASSWORD"\n'
_WRITE = "mc mb -p store/app; echo text | mc pipe store/app/a; test $(mc cat store/app/a) = text\n"
#: It accepts events, and gives a GET all that it has received.
_RECEIVER = """
from http.server import *
events = []
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200), self.end_headers(), self.wfile.write(b"".join(events))
    def do_POST(self):
        events.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200), self.end_headers()
    def do_HEAD(self):
        self.send_response(200), self.end_headers()
ThreadingHTTPServer(("", 80), Handler).serve_forever()
"""
#: On MinIO's volume, the rule must have come with the import.
_EVENT = """
if ! mc ls store/app; then mc mb store/app; mc event add store/app arn:minio:sqs::APP:webhook --event put; fi
name=upload$RANDOM$RANDOM; echo text | mc pipe store/app/$name
for _ in $(seq 30); do if curl -s http://receiver | grep $name; then exit 0; fi; sleep 1; done; exit 1
"""
_POLICY = """
echo '{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", %s "Action": ["s3:GetObject"],
  "Resource": ["arn:aws:s3:::app/*"]}]}' > policy.json
"""
_AS_READER = "mc alias set reader http://$HOST:9000 reader reader-secret; test $(mc cat reader/app/a) = text\n"
_ORIGIN = """
allows() { curl -si -H "Origin: $1" http://$HOST:9000/app/a | grep -i "^access-control-allow-origin: $1"; }
allows https://app.example.com; if allows https://example.org; then exit 1; fi
"""


class Input(NamedTuple):
    """A server and its start script. start: a shell command. is_fair: whether MinIO behaves so, too."""

    script: str = _WRITE
    variables: Mapping[str, str] = {}
    start: str = "minio server /data"
    host: str = "minio"
    server_options: tuple[str, ...] = PROBE
    script_options: tuple[str, ...] = ()
    is_fair: bool = True


INPUTS: Mapping[str, Input] = {
    "commands": Input(
        _POLICY % '"Principal": {"AWS": ["*"]},'
        + """
        mc --config-dir /tmp/own alias set own/ http://minio:9000/ root root-password
        mc --config-dir /tmp/own mb --ignore-existing own/app
        mc mb -p --with-versioning store/history; mc version info store/history | grep 'is enabled'
        mc version enable store/app; mc version info store/app | grep 'is enabled'
        mc ilm rule add --expire-days 7 store/app; mc ilm rule export store/app | grep '"Days": *7'
        mc cp policy.json store/app/a; mc anonymous set-json policy.json store/app
        curl -f http://minio:9000/app/a | cmp policy.json
        if mc mb store/app; then exit 1; fi
        """
    ),
    "admin": Input(
        _WRITE
        + _POLICY % ""
        + """
        mc admin user add store reader reader-secret; mc admin policy create store own policy.json
        mc admin policy attach store own --user reader; mc admin user info store reader | grep own
        mc admin user add store console console-secret; mc admin policy attach store consoleAdmin --user console
        MC_HOST_console=http://console:console-secret@minio:9000 mc admin user list console | grep reader
        mc admin config set store compression enable=on extensions=.txt
        mc admin config set store notify_webhook:APP endpoint=http://receiver/events
        mc admin service restart store; mc ready store
        """
        + _AS_READER
    ),
    "old-spellings": Input(
        _WRITE
        + _POLICY % ""
        + """
        mc config host add old http://minio:9000 root root-password S3v4
        mc policy set download old/app; curl -f http://minio:9000/app/a
        mc admin user add old reader reader-secret; mc admin policy add old own policy.json
        mc admin policy set old readwrite user=reader; mc admin policy set old own user=reader
        """
        + _AS_READER
        + "if echo text | mc pipe reader/app/b; then exit 1; fi"
    ),
    "unknown-user": Input(script_options=("--user=1234",)),
    "read-only": Input(script_options=("--user=1234", "--read-only")),
    "underscore": Input(host="my_minio", is_fair=False),
    "folder": Input("mc ls store/app", start="cd /data; mc mb -p app; minio server /data"),
    "wget": Input(server_options=health_check("wget -q --spider http://localhost:9000/minio/health/live")),
    "urls": Input(
        start="minio server 'http://r-minio-{0...0}.r-minio-svc/data/export-{0...1}'",
        host="r-minio-0.r-minio-svc",
        variables={"MINIO_CI_CD": "1"},
    ),
    "slash": Input(variables={"MINIO_ROOT_USER": "c2xh/c2g+"}),
    "beyond-ascii": Input(
        _WRITE
        + """
        mc admin user add store reader sécret-größe; mc admin policy attach store readonly --user reader
        mc alias set reader http://minio:9000 reader sécret-größe; mc cat reader/app/a
        """,
        {"MINIO_ROOT_PASSWORD": "pässwörd-密码"},
    ),
    "origins": Input(
        _WRITE + _ORIGIN, {"MINIO_API_CORS_ALLOW_ORIGIN": "https://*.example.com,https://shop.example.net/"}
    ),
    "missing-file": Input(variables={"MINIO_CONFIG_ENV_FILE": "/etc/config.env"}),
    "disabled-openid": Input(
        variables={
            "MINIO_IDENTITY_OPENID_ENABLE": "off",
            "MINIO_IDENTITY_OPENID_CONFIG_URL": "http://receiver/.well-known/openid-configuration",
            "MINIO_IDENTITY_OPENID_CLIENT_ID": "minio",
        }
    ),
    "webhook": Input(
        _EVENT,
        {"MINIO_NOTIFY_WEBHOOK_ENABLE_APP": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_APP": "http://receiver/events"},
    ),
    "region": Input(
        _WRITE + "mc anonymous set download store/app; curl -f 'http://minio:9000/app?location' | grep eu-west-1",
        {"MINIO_SITE_REGION": "eu-west-1"},
    ),
    # A proxy takes /minio/ off the path, so that the console sees a request for /.
    "console-path": Input(
        """
        place=$(curl -sf -o /dev/null -H 'Accept: text/html' -w '%header{location}' http://minio:9001/)
        python -c 'import sys, urllib.parse as u; print(u.urljoin("http://minio/minio/", sys.argv[1]))' "$place" |
          grep '^http://minio/minio/'
        """,
        {"MINIO_BROWSER_REDIRECT_URL": "http://minio/minio/"},
        start="minio server /data --console-address :9001",
    ),
}


def check_input(name: str, engine: Engine) -> None:
    """Run one of `INPUTS` three times."""
    one = INPUTS[name]
    variables = {**ROOT_KEY, **one.variables}
    runs = [("MinIO", engine.real_image, "old"), ("dynafs with MinIO's volume", engine.image, "old")] * one.is_fair
    with Group(engine, name) as group:
        if "receiver" in str(one):
            group.start("receiver", engine.real_image, "-c", _RECEIVER, options=("--entrypoint=python",))
        for store, image, volume in (*runs, ("dynafs with a new volume", engine.image, "new")):
            options = (*one.server_options, f"--volume={group.folder / volume}:/data", "--entrypoint=sh")
            server = group.start(one.host, image, "-c", one.start, options=options, **variables)
            group.wait_until_healthy(server)
            group.run_script(engine.image, _ALIAS + one.script, options=one.script_options, HOST=one.host, **variables)
            group.stop(server)
            print_step(f"ok: {name} on {store}")


def check_no_key(engine: Engine) -> None:
    """Without variables, clients try MinIO's default key. The error and the log must say what to set."""
    with Group(engine, "no-key") as group:
        server = group.start("minio", engine.image)
        group.wait_until_healthy(server)
        error = group.run_script(engine.image, "! mc alias set store http://minio:9000 minioadmin minioadmin")
        for what, text in (("error", error), ("log", group.log(server))):
            if not all(variable in text for variable in ROOT_KEY):
                sys.exit(f"FAILED: no-key: the {what} does not name both variables")
        print_step("ok: no-key: minioadmin is refused, and the error and the log name both variables")
