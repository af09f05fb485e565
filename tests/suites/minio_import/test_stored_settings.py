"""The stored settings and users of a server, through whole starts of dynafs and of the real MinIO."""

import os
import subprocess
import time
from datetime import UTC, datetime, timedelta

import pytest
import urllib3

from dynafs.from_minio.volume import Volume
from dynafs.from_minio.volume.highway_hash import highway_hash
from tests.support.minio_config import attached, sealed, settings, user, volume_with
from tests.support.minio_switch import admin_of
from tests.support.minio_volumes import minio_program, stopped_long_ago
from tests.support.ports import free_port
from tools.stress.migration.servers import DYNAFS, ROOT, Server, ServerEnded, client, dynafs_on, minio_on
from tools.stress.migration.source import ROOT_PASSWORD, ROOT_USER

STORED = "https://example.com,https://*.example.org,http://h?:80,app://local,https://slash.test/"
ALLOWED = {"https://example.com", "https://a.b.example.org", "http://h1:80", "app://local"}
PAGES = ALLOWED | {
    "https://EXAMPLE.com",
    "https://example.org",
    "http://h12:80",
    "https://slash.test",
    "https://own.test",
}
OWN = {"MINIO_API_CORS_ALLOW_ORIGIN": "https://own.test"}


def allowed(url):
    def is_allowed(origin):
        headers = {"Origin": origin, "Access-Control-Request-Method": "PUT"}
        return "Access-Control-Allow-Origin" in urllib3.request("OPTIONS", f"{url}/new/a", headers=headers).headers

    return set(filter(is_allowed, PAGES))


def wait_until(condition):
    deadline_s = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline_s
        time.sleep(0.05)


def run(*words):
    words = [*DYNAFS, *map(str, words)]
    return subprocess.run(words, env={**os.environ, **ROOT}, check=True, capture_output=True, text=True).stdout


def allowed_by_serve(work, data):
    """`Server` adds an --address, which `sh` drops."""
    port = free_port()
    variables = {
        "DYNAFS_S3_LISTEN": f"127.0.0.1:{port}",
        "DYNAFS_HTTP_LISTEN": f"127.0.0.1:{free_port()}",
        "DYNAFS_NODE_LISTEN": f"127.0.0.1:{free_port(also=[100])}",
    }
    server = Server(["sh", "-c", 'exec "$0" -m dynafs serve --data "$1"', DYNAFS[0], str(data)], work, variables)
    try:
        server.s3 = client(f"http://127.0.0.1:{port}", ROOT_USER, ROOT_PASSWORD)
        server.wait_until_serving()
        return allowed(f"http://127.0.0.1:{port}")
    finally:
        server.stop()


@pytest.mark.parametrize("drives", ["drive", "drive{1...4}"])
def test_default_settings_are_not_reported(tmp_path, drives):
    with minio_on(minio_program(), tmp_path, str(tmp_path / drives)):
        pass
    report = run("minio", "import", tmp_path / drives, "--dry-run")
    assert "MinIO's setting" not in report
    assert ".minio.sys/config" not in report


def test_stored_origins_allow_the_same_pages_at_every_start(tmp_path):
    drive = tmp_path / "drive"
    with minio_on(minio_program(), tmp_path, str(drive)) as minio:
        admin_of(minio).config_set("api", {"cors_allow_origin": STORED})
        wait_until(lambda: allowed(minio.url) == ALLOWED)
    with minio_on(minio_program(), tmp_path, str(drive), **OWN) as minio:
        # MinIO allows every origin for a moment after its start.
        wait_until(lambda: allowed(minio.url) == {"https://own.test"})
    stopped_long_ago([drive])
    run("minio", "import", drive, "--to", tmp_path / "elsewhere")
    assert allowed_by_serve(tmp_path, tmp_path / "elsewhere") == ALLOWED
    with dynafs_on(tmp_path, str(drive)) as dynafs:
        dynafs.s3.create_bucket(Bucket="new")
        assert allowed(dynafs.url) == ALLOWED
        run("minio", "remove", "--data", drive, "--yes")
    with dynafs_on(tmp_path, str(drive), **OWN) as dynafs:
        assert allowed(dynafs.url) == {"https://own.test"}
    with dynafs_on(tmp_path, str(drive)) as dynafs:
        assert allowed(dynafs.url) == ALLOWED


def test_sealed_volume_needs_the_password_only_for_its_import(tmp_path):
    files = user("ann") | attached("users/ann", "readwrite") | settings(api={"cors_allow_origin": STORED})
    drive = volume_with(tmp_path / "drive", sealed(files, f"{ROOT_USER}:{ROOT_PASSWORD}"))
    other = {"MINIO_ROOT_PASSWORD": "another-password"}
    with pytest.raises(ServerEnded, match="MINIO_ROOT_PASSWORD"), dynafs_on(tmp_path, str(drive), **other):
        pass
    with dynafs_on(tmp_path, str(drive)) as dynafs:
        client(dynafs.url, "ann", "secret-of-ann").create_bucket(Bucket="new")
        assert allowed(dynafs.url) == ALLOWED
    (drive / ".minio.sys/tmp/started").mkdir()
    with dynafs_on(tmp_path, str(drive), is_awaited=False, **other) as dynafs:
        dynafs.s3 = client(dynafs.url, "ann", "secret-of-ann")
        dynafs.wait_until_serving()
        assert allowed(dynafs.url) == ALLOWED


def test_start_of_minio_that_deletes_an_expired_account_is_no_change(tmp_path):
    drive = tmp_path / "drive"
    tomorrow = f"{datetime.now(UTC) + timedelta(days=1):%Y-%m-%dT%H:%M:%SZ}"
    with minio_on(minio_program(), tmp_path, str(drive)) as minio:
        for name in ("expired", "lasting"):
            admin_of(minio).add_service_account(access_key=name, secret_key="their-secret", expiration=tomorrow)
    # MinIO accepts no expiry within 15 minutes. The file is inline in its xl.meta, after its hash.
    name = "config/iam/service-accounts/expired/identity.json"
    meta = drive / ".minio.sys" / name / "xl.meta"
    old = Volume([drive]).system_file(name)
    new = old.replace(tomorrow.encode(), b"2024-01-01T00:00:00Z")
    data = meta.read_bytes().replace(highway_hash(old) + old, highway_hash(new) + new)
    meta.write_bytes(data)
    with dynafs_on(tmp_path, str(drive)):
        pass
    with minio_on(minio_program(), tmp_path, str(drive)):
        wait_until(lambda: not meta.exists())
    with dynafs_on(tmp_path, str(drive)):
        pass
    with minio_on(minio_program(), tmp_path, str(drive)) as minio:
        admin_of(minio).delete_service_account("lasting")
    with pytest.raises(ServerEnded, match="MinIO has changed"), dynafs_on(tmp_path, str(drive)):
        pass


def test_users_keep_the_slashes_that_their_folders_lack(tmp_path):
    users, secret = ["dom/ann", "/lead+x", "a//b", "trail/"], "gehëim-密码"
    with minio_on(minio_program(), tmp_path, str(tmp_path / "drive")) as minio:
        minio.s3.create_bucket(Bucket="photos")
        for name in users:
            admin_of(minio).user_add(name, secret)
            admin_of(minio).attach_policy(["readwrite"], user=name)
        admin_of(minio).add_service_account(access_key="/job//1", secret_key=secret)
    with dynafs_on(tmp_path, str(tmp_path / "drive")) as server:
        for name in (*users, "/job//1"):
            client(server.url, name, secret).put_object(Bucket="photos", Key="a")
