"""Unusual variables and drives with which MinIO starts."""

import json
import socket
import subprocess
from base64 import b64encode
from urllib.parse import quote, urljoin

import boto3
import pytest
import urllib3
from botocore.config import Config
from minio import MinioAdmin
from minio.credentials import StaticProvider

from dynafs.cli.minio.server.drive_urls import local_paths
from dynafs.cli.minio.server.translation import Translation
from dynafs.cli.minio.server.variables import judge_the_rest
from dynafs.errors import ConfigError
from tools.stress.migration.servers import DYNAFS, ROOT, client, dynafs_on

USER, PASSWORD = "/a+b//c/==", "pässwörd-密码"
NO_ROOT = dict.fromkeys(ROOT, "")


def run(*words):
    done = subprocess.run([*DYNAFS, *map(str, words)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """Two nodes, so that the first key has to wait for a feature of the whole cluster."""
    work = tmp_path_factory.mktemp("inputs")
    variables = {
        "MINIO_ROOT_USER": USER,
        "MINIO_ROOT_PASSWORD": f" {PASSWORD}\n",
        "MINIO_ROOT_PASSWORD_FILE": str(work / "none"),
        "MINIO_SITE_REGION": "eu-west-9",
        "MINIO_REGION_NAME": "older",
        "MINIO_API_CORS_ALLOW_ORIGIN": "https://*.a.test,https://b.test/,https://c.test",
        "MINIO_CONFIG_ENV_FILE": str(work / "none"),
        "MINIO_IDENTITY_OPENID_ENABLE": "off",
        "MINIO_IDENTITY_OPENID_CONFIG_URL": "http://127.0.0.1/hush",
    }
    with dynafs_on(work, f"http://localhost:9000{work}/disk{{0...1}}", is_awaited=False, **variables) as started:
        started.s3 = client(started.url, USER, PASSWORD)
        started.wait_until_serving()
        started.s3.create_bucket(Bucket="photos")
        started.data = work / "disk0"
        yield started


def client_of(server, service="s3", version="s3v4"):
    session = boto3.Session(USER, PASSWORD, region_name="us-east-1")
    return session.client(service, endpoint_url=server.url, config=Config(signature_version=version))


@pytest.mark.parametrize("version", ["s3", "s3v4"])
def test_a_root_in_base64_signs_requests_links_and_forms(server, version):
    s3 = client_of(server, version=version)
    s3.put_object(Bucket="photos", Key=version, Body=b"water")
    link = s3.generate_presigned_url("get_object", {"Bucket": "photos", "Key": version})
    assert urllib3.request("GET", link).data == b"water"
    form = s3.generate_presigned_post("photos", "posted")
    assert urllib3.request("POST", form["url"], fields=form["fields"] | {"file": ("a", b"a")}).status == 204


def test_it_gets_temporary_credentials(server):
    role = {"RoleArn": "arn:aws:iam::000000000000:role/any", "RoleSessionName": "job"}
    made = client_of(server, "sts", "v4").assume_role(**role)["Credentials"]
    session = boto3.Session(made["AccessKeyId"], made["SecretAccessKey"], made["SessionToken"], "us-east-1")
    assert session.client("s3", endpoint_url=server.url).head_bucket(Bucket="photos")


def test_it_uses_the_native_api_and_the_console(server):
    url = f"{server.console_url}/v1/keys/{quote(USER, safe='')}"
    login = urllib3.request("POST", f"{server.console_url}/v1/session", json={"id": USER, "secret": PASSWORD})
    for headers in (
        {"Authorization": f"Bearer {USER}.{PASSWORD}".encode()},
        {"Authorization": f"Basic {b64encode(f'{USER}:{PASSWORD}'.encode()).decode()}"},
        {"Cookie": login.headers["Set-Cookie"].partition(";")[0]},
    ):
        assert urllib3.request("GET", url, headers=headers).json()["id"] == USER
    assert urllib3.request("GET", url, headers={"Authorization": f"Bearer {USER}.{PASSWORD}ä".encode()}).status == 401
    assert USER in run("--url", server.console_url, "--token", f"{USER}.{PASSWORD}", "key", "show", USER)


def test_it_adds_such_users_whose_secrets_an_export_keeps_in_its_folder(server, tmp_path):
    credentials = StaticProvider(USER, PASSWORD)
    admin = MinioAdmin(endpoint=server.url.removeprefix("http://"), credentials=credentials, secure=False)
    user = "+a/../../b"
    admin.user_add(user, "ääää")
    admin.attach_policy(["readwrite"], user=user)
    assert client(server.url, user, "ääää").head_bucket(Bucket="photos")
    run("--data", server.data, "export", "--output", tmp_path / "spec.toml", "--secrets", tmp_path / "secrets")
    assert (tmp_path / "secrets/+a%2F..%2F..%2Fb").read_text() == "ääää\n"
    run("--data", server.data, "apply", "--file", tmp_path / "spec.toml")
    admin.user_remove(user)
    assert user not in admin.user_list()


def test_the_usual_settings_of_compression_are_in_effect(server):
    credentials = StaticProvider(USER, PASSWORD)
    admin = MinioAdmin(endpoint=server.url.removeprefix("http://"), credentials=credentials, secure=False)
    admin.config_set("compression", {"enable": "on", "allow_encryption": "on", "extensions": "", "mime_types": "*"})


def test_buckets_without_a_region_have_that_of_the_site(server):
    server.s3.create_bucket(Bucket="placed", CreateBucketConfiguration={"LocationConstraint": "other"})
    regions = [server.s3.get_bucket_location(Bucket=name)["LocationConstraint"] for name in ("photos", "placed")]
    assert regions == ["eu-west-9", "other"]
    login = urllib3.request("POST", f"{server.console_url}/v1/session", json={"id": USER, "secret": PASSWORD})
    assert login.json()["endpoints"]["s3_region"] == "eu-west-9"


def test_an_origin_with_a_final_slash_matches_no_page_as_in_minio(server):
    def is_allowed(origin):
        return "Access-Control-Allow-Origin" in urllib3.request("GET", server.url, headers={"Origin": origin}).headers

    pages = ["https://x.a.test", "https://b.test", "https://c.test", "https://d.test"]
    assert list(map(is_allowed, pages)) == [True, False, True, False]
    assert "ignored: 'https://b.test/'" in server.log.read_text()


def test_the_console_does_not_redirect_out_of_the_path_of_a_proxy(server):
    location = urllib3.request("GET", f"{server.console_url}/", redirect=False).headers["Location"]
    assert urljoin("https://app.test/minio/", location) == "https://app.test/minio/ui/files/"


def test_a_missing_file_of_variables_revokes_no_root(tmp_path):
    (file := tmp_path / "env").write_text("\n".join(f"{name}={value}" for name, value in ROOT.items()))
    for _ in range(2):
        with dynafs_on(tmp_path, str(tmp_path / "data"), MINIO_CONFIG_ENV_FILE=str(file), **NO_ROOT) as started:
            keys = json.loads(run("--data", tmp_path / "data", "key", "list", "--json"))
            assert [key["id"] for key in keys] == [ROOT["MINIO_ROOT_USER"]]
        file.unlink(missing_ok=True)
    assert "set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD" in started.log.read_text()


@pytest.mark.parametrize(
    ("variables", "is_refused"),
    [
        ("OPENID_CONFIG_URL=x OPENID_ENABLE=off", False),
        ("OPENID_CLIENT_ID=x OPENID_SCOPES=x", False),
        ("OPENID_CONFIG_URL_A=x OPENID_ENABLE_A=off LDAP_SERVER_ADDR=x LDAP_ENABLE=off", False),
        ("OPENID_CONFIG_URL=x", True),
        ("OPENID_CONFIG_URL_A=x OPENID_ENABLE=off", True),
        ("OPENID_CONFIG_URL_A=x OPENID_ENABLE_A=off OPENID_CONFIG_URL_B=x", True),
        ("OPENID_ENABLE=off LDAP_SERVER_ADDR=x", True),
    ],
)
def test_only_a_provider_that_is_on_is_refused(variables, is_refused):
    found = Translation(dict(f"MINIO_IDENTITY_{one}".split("=") for one in variables.split()))
    judge_the_rest(found)
    try:
        found.problems.raise_if_any()
    except ConfigError:
        assert is_refused
    else:
        assert not is_refused


@pytest.mark.parametrize(
    ("drives", "paths"),
    [
        ("http://HOST.pods.invalid/a http://HOST.pods.invalid/b/", ["/a", "/b"]),
        ("https://127.0.0.1:9000/a https://localhost:9000/b", ["/a", "/b"]),
        ("http://localhost:9001/a http://localhost:9002/b", None),
        ("http://HOST.one.invalid/a http://HOST.two.invalid/a", None),
        ("http://localhost/a /b", None),
        ("http://localhost", None),
        ("http://localhost:port/a", None),
        ("http:///a", None),
    ],
)
def test_urls_are_local_drives_if_they_name_one_server_here(drives, paths):
    assert local_paths(drives.replace("HOST", socket.gethostname()).split()) == paths
