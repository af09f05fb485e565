"""What users and operators do with a cluster on slow links. A step that fails exits with the reason."""

import filecmp
import json
import random
import shutil
import time
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import datetime
from pathlib import Path

from tools.stress.links.cluster import FOUNDERS, S3_URL, Cluster, log_events
from tools.stress.links.network import LinkedHost
from tools.stress.progress import check, print_step

BUCKET, LARGE = "s3://links", "large.bin"
#: Empty, inline, one small chunk, and one that is large enough for the code.
SMALL_FILES = {"empty": 0, **{f"notes/{n}.txt": 500 * n for n in range(1, 9)}, "a/b.bin": 200_000, "c.bin": 1 << 20}
#: How soon an entry node must count a silent peer as down, and how long we watch for that.
DOWN_WITHIN_S, WATCH_S = 3.5, 60.0


def write_files(folder: Path, large_bytes: int) -> None:
    """Fill a folder with files that do not compress."""
    for name, size_bytes in {**SMALL_FILES, LARGE: large_bytes}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(random.Random(name).randbytes(size_bytes))


class Steps:
    """The steps on one cluster. `refill` and `join` follow `sync`; the others need an empty bucket."""

    def __init__(self, cluster: Cluster, files: Path, aws: str) -> None:
        """files: filled by `write_files`. aws: the path of the AWS CLI."""
        self._cluster, self._hosts, self._files, self._aws = cluster, cluster.hosts, files, aws

    def prepare(self, *, is_coded: bool) -> None:
        """Start the cluster, and create the bucket."""
        self._cluster.start()
        if is_coded:
            self._cluster.change_ring("code 4+2")
        for host in self._hosts:
            host.environment |= {
                "AWS_ACCESS_KEY_ID": self._cluster.key_id,
                "AWS_SECRET_ACCESS_KEY": self._cluster.secret,
                "AWS_ENDPOINT_URL": S3_URL,
                "AWS_DEFAULT_REGION": "us-east-1",
                "AWS_MAX_ATTEMPTS": "1",
                "AWS_EC2_METADATA_DISABLED": "true",
            }
        self._s3(f"mb {BUCKET}", self._hosts[0])

    def sync(self) -> None:
        self._upload()
        self._read_back(self._hosts[1])

    def refill(self) -> None:
        host = self._hosts[FOUNDERS - 1]
        self._wait_for_copies()
        self._cluster.replace_disk(host)
        print_step(f"{host.name} runs again, on an empty disk")
        self._wait_for_copies()
        self._cluster.wait_for("dynafs ring check")
        self._read_back(host)

    def join(self) -> None:
        host = self._hosts[FOUNDERS]
        self._cluster.launch(host)
        self._cluster.wait_for(f"dynafs ring stage join {host.name}")
        self._cluster.commit_ring()
        print_step(f"ok: {host.name} has joined, and the ring change has ended")
        self._wait_for_copies()
        self._read_back(host)

    def code(self) -> None:
        self._upload()
        self._wait_for_copies()
        began_s = time.monotonic()
        self._cluster.change_ring("code 4+2")
        print_step("ok: the ring has the code 4+2")
        self._cluster.run("dynafs ring transfers --wait-converted")
        print_step(f"ok: the conversion has ended, after {time.monotonic() - began_s:.1f} s")
        self._wait_for_copies()
        coded = json.loads(self._cluster.run("dynafs census --json"))["forms"].get("coded", 0)
        check(f"{coded} chunks are coded", coded)
        self._read_back(self._hosts[1])

    def blackhole(self) -> None:
        network, peer = self._cluster.network, self._hosts[FOUNDERS - 1]
        with ThreadPoolExecutor(1) as pool:
            upload = pool.submit(self._upload)
            self._wait_for_bytes(upload, (self._files / LARGE).stat().st_size // 3)
            down_s = self._cut_off(peer)
            if upload.done() and not upload.exception():
                print_step("note: the upload had ended by then; a larger file keeps the link busy")
            upload.result()
        network.reconnect()
        print_step(f"{peer.name} is back")
        self._wait_for_copies()
        self._read_back(peer)
        check(f"{peer.name} was left out within {DOWN_WITHIN_S} s: after {down_s:.2f} s", down_s <= DOWN_WITHIN_S)

    def _wait_for_bytes(self, upload: Future[None], size_bytes: int) -> None:
        """Wait until an upload, which has a time limit, has sent so much to peers."""
        goal = self._cluster.network.sent_bytes + size_bytes
        while self._cluster.network.sent_bytes < goal and not upload.done():
            time.sleep(0.005)
        if upload.done():
            upload.result()
            raise SystemExit("FAILED: the upload ended before a peer could be cut off; use a larger file")

    def _cut_off(self, peer: LinkedHost) -> float:
        """Return the seconds until the entry node counts the peer as down."""
        entry_node = self._hosts[0]

        def changes() -> list[tuple[str, float]]:
            return [
                (one["event"], datetime.fromisoformat(one["timestamp"]).timestamp())
                for one in log_events(entry_node)
                if one["event"] in ("peer.connected", "peer.disconnected") and one["peer"] == peer.name
            ]

        cut_at = time.time()
        self._cluster.network.cut_off(peer)
        print_step(f"{peer.name} is cut off during the upload")
        while (latest := changes()[-1])[0] == "peer.connected":
            if time.time() > cut_at + WATCH_S:
                raise SystemExit(f"FAILED: {entry_node.name} still counts {peer.name} as up after {WATCH_S:.0f} s")
            time.sleep(0.1)
        if (down_s := latest[1] - cut_at) < 0:
            raise SystemExit(f"FAILED: {entry_node.name} counted {peer.name} as down while it was healthy")
        print_step(f"{entry_node.name} counts {peer.name} as down after {down_s:.2f} s")
        return down_s

    def _upload(self) -> None:
        took_s = self._s3(f"sync --only-show-errors {self._files} {BUCKET}", self._hosts[0])
        print_step(f"ok: the folder is stored through {self._hosts[0].name}, in {took_s:.1f} s")

    def _read_back(self, host: LinkedHost) -> None:
        copy = host.home / "copy"
        took_s = self._s3(f"sync --only-show-errors {BUCKET} {copy}", host)
        _, different, missing = filecmp.cmpfiles(self._files, copy, [*SMALL_FILES, LARGE], shallow=False)
        if different or missing:
            raise SystemExit(f"FAILED: read through {host.name}, {different} differ and {missing} are missing")
        print_step(f"ok: the folder is read back equal through {host.name}, in {took_s:.1f} s")
        shutil.rmtree(copy)

    def _wait_for_copies(self) -> None:
        began_s = time.monotonic()
        self._cluster.wait_for("dynafs census")
        took_s = time.monotonic() - began_s
        self._cluster.wait_for("dynafs census --deep")
        print_step(f"ok: the census finds every copy after {took_s:.1f} s, and all are intact")

    def _s3(self, words: str, host: LinkedHost) -> float:
        """Run `aws s3` on a host, against its node; return the seconds that it took."""
        began_s = time.monotonic()
        self._cluster.run(f"{self._aws} s3 {words}", host)
        return time.monotonic() - began_s
