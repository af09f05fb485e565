"""The switch from a MinIO that is still running, in another container on the same volume."""

from collections.abc import Iterator
from contextlib import contextmanager

from tools.stress.minio_compose.engine import Engine
from tools.stress.minio_compose.group import FINGERPRINT, PROBE, ROOT_KEY, Group
from tools.stress.progress import check

_ALIAS = 'mc alias set store http://$HOST:9000 "$MINIO_ROOT_USER" "$MINIO_ROOT_PASSWORD" > /dev/null\n'
_FILL = """
mkdir files; for number in $(seq 200); do seq $number > files/$number; done; seq 3000000 > files/large
mc mb store/app store/gone; mc mb --with-versioning store/history; mc mirror --quiet files store/app
echo first | mc pipe store/history/a; mc admin user add store leaver leaver-secret
"""
_CHANGES = (
    "mc rm store/app/1; echo new | mc pipe store/app/2; echo second | mc pipe store/history/a; mc rb store/gone",
    "mc rm store/app/3 store/history/a; mc tag set store/app/4 a=b; mc admin user rm store leaver; mc mb store/late",
    "mc rm store/app/5; echo newer | mc pipe store/app/2; mc admin user add store joiner joiner-secret",
)
#: What clients see, without the storage class, which only MinIO gives to a delete marker.
_VIEW = """
mc ls store | awk '{print $NF}'; mc admin user list store | awk '{print $1, $2}'; mc tag list store/app/4 | tail -n +2
mc ls --versions store/history | sed 's/ STANDARD//'; mc ls --recursive store/app
mc mirror --quiet store/app copy > /dev/null; cd copy; sha256sum *
"""
#: It uploads without a pause, and prints each name that MinIO has acknowledged.
_UPLOADER = """
import itertools, os, signal, botocore.session
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))  # a callback of awscrt would swallow SystemExit
key = {"aws_access_key_id": os.environ["MINIO_ROOT_USER"], "aws_secret_access_key": os.environ["MINIO_ROOT_PASSWORD"]}
s3 = botocore.session.Session().create_client("s3", "us-east-1", endpoint_url="http://old:9000", **key)
for number in itertools.count():
    s3.put_object(Bucket="app", Key=f"upload{number}", Body=b"%d" % number)
    print(f"upload{number}", flush=True)
"""


class Switch:
    """A volume that the real MinIO serves as the host `old`. dynafs becomes the host `new`."""

    def __init__(self, group: Group) -> None:
        self.group, self.engine = group, group.engine
        self._volume = f"--volume={group.folder}:/data"
        self.old = group.start("old", self.engine.real_image, options=(self._volume, *PROBE), **ROOT_KEY)
        group.wait_until_healthy(self.old)
        self.run("old", _FILL)

    def start_script(self, host: str, script: str) -> str:
        """Start a script with MinIO's own client, which does not retry."""
        return self.group.start_script(self.engine.real_image, _ALIAS + script, options=(), HOST=host, **ROOT_KEY)

    def run(self, host: str, script: str) -> str:
        """Return the output of a script."""
        return self.group.output(self.start_script(host, script))

    def start_dynafs(self, *command: str) -> str:
        """Start our image on the volume."""
        return self.group.start("new", self.engine.image, *command, options=(self._volume,), **ROOT_KEY)

    def start_uploader(self) -> str:
        """Return once MinIO takes uploads."""
        options = ("--entrypoint=python",)
        uploader = self.group.start("app", self.engine.real_image, "-c", _UPLOADER, options=options, **ROOT_KEY)
        self.wait_for_uploads(uploader, 1)
        return uploader

    def wait_for_uploads(self, uploader: str, count: int) -> None:
        """Wait until MinIO has taken so many further uploads."""
        wanted = len(self.group.log(uploader).split()) + count
        self.group.wait_until("MinIO takes uploads", lambda: len(self.group.log(uploader).split()) >= wanted)

    def check(self, text: str, fact: object) -> None:
        """Print a passed check; exit if it failed."""
        check(f"{self.group.name}: {text}", fact)

    def check_view(self, expected: str) -> None:
        """dynafs must show what MinIO showed last."""
        found = self.run("new", _VIEW)
        different = sorted(set(found.splitlines()) ^ set(expected.splitlines()))
        text = f"clients see what MinIO showed last, in {len(found.splitlines())} lines"
        self.check("\n".join([text, *different[:5]]), found == expected)


@contextmanager
def _switch(engine: Engine, name: str) -> Iterator[Switch]:
    with Group(engine, name) as group:
        yield Switch(group)


def check_preparation(engine: Engine) -> None:
    """Import twice beside MinIO, with changes after each run. The first start must catch up."""
    with _switch(engine, "preparation") as switch:
        group = switch.group
        uploader = switch.start_uploader()
        output = group.output(switch.start_dynafs("import", "/data"))
        switch.check("an import beside uploads exits with 0 as prepared", "prepared" in output)
        group.stop(uploader)
        switch.run("old", "\n".join(_CHANGES[:2]))
        group.output(switch.start_dynafs("import", "/data"))
        switch.run("old", _CHANGES[2])
        expected = switch.run("old", _VIEW)
        group.stop(switch.old)
        before = engine.as_root(group.folder, FINGERPRINT)
        group.wait_until_healthy(switch.start_dynafs())
        switch.check_view(expected)
        switch.check("MinIO's files are untouched", engine.as_root(group.folder, FINGERPRINT) == before)


def check_rolling(engine: Engine) -> None:
    """The new container becomes healthy while MinIO takes uploads, and then MinIO stops."""
    with _switch(engine, "rolling") as switch:
        group = switch.group
        uploader = switch.start_uploader()
        group.wait_until_healthy(switch.start_dynafs())
        script = switch.start_script("new", "mc mb --ignore-existing store/app")
        ours = group.start_script(engine.image, _ALIAS + "mc ls store/app/large", options=(), HOST="new", **ROOT_KEY)
        group.wait_until("our mc says why it waits", lambda: "waiting" in group.log(ours))
        switch.wait_for_uploads(uploader, 200)
        switch.check("dynafs is healthy, and holds a start script", engine.state(script)["Running"])
        # Once the uploads end, dynafs may serve. So the last answers of MinIO are read afterwards, and change nothing.
        group.stop(uploader)
        expected = switch.run("old", _VIEW)
        group.stop(switch.old)
        group.output(script)
        switch.check("both scripts go on afterwards", "large" in group.output(ours))
        switch.check_view(expected)
        uploads = set(group.log(uploader).split())
        switch.check(f"that includes all {len(uploads)} acknowledged uploads", uploads <= set(expected.split()))


def check_late_upload(engine: Engine) -> None:
    """MinIO is idle while the new container starts to serve, and takes an upload afterwards."""
    with _switch(engine, "late-upload") as switch:
        group, new = switch.group, switch.start_dynafs()
        group.wait_until_healthy(new)
        switch.run("new", "mc mb --ignore-existing store/app")

        def warnings() -> set[str]:
            status = engine.attempt("docker", "exec", new, "dynafs", "status").stdout
            return {line for line in status.splitlines() if "MinIO" in line and "writ" in line}

        switch.check("the status is silent while MinIO does not write", not warnings())
        switch.run("old", "echo late | mc pipe store/app/late")
        group.wait_until("the status warns that MinIO writes", warnings)
        expected = switch.run("old", _VIEW)
        group.stop(switch.old)
        engine.run("docker", "restart", "-t", "60", new)
        group.wait_until_healthy(new)
        switch.check_view(expected)
