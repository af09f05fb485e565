"""The application of the Compose files, which runs in a container: `application.py write|read TEXT`.

It stores or expects the text in the bucket `uploads`, and prints what it has checked. Its variables:

    AWS_*          the endpoint, key, region and authority, as for any SDK
    ADDRESSING     `virtual` puts the bucket into the host name
    BUCKETS        all that must exist, separated by commas
    IS_PUBLIC      everyone may read the object; without it, nobody may
    PAGE_ORIGIN    a page of this origin uploads, too
    CONSOLE_URL    where the console must be
"""

import os
import sys
from typing import Any

import urllib3
from botocore.config import Config
from botocore.session import Session

BUCKET, KEY = "uploads", "notes/first.txt"


def require(what: str, found: object, expected: object) -> None:
    """Exit unless both are equal."""
    if found != expected:
        sys.exit(f"{what}: {found!r} instead of {expected!r}")


def upload_as_page(s3: Any, http: urllib3.PoolManager, origin: str, text: bytes) -> None:
    """Send what a browser does for a presigned PUT and for a form, and require that it may see the responses."""
    url = s3.generate_presigned_url("put_object", {"Bucket": BUCKET, "Key": "by-link"})
    form = s3.generate_presigned_post(BUCKET, "by-form")
    page = {"Origin": origin}
    preflight = {**page, "Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "content-type"}
    responses = {
        "preflight": http.request("OPTIONS", url, headers=preflight),
        "link": http.request("PUT", url, body=text, headers=page),
        "form": http.request("POST", form["url"], fields={**form["fields"], "file": ("a.txt", text)}, headers=page),
    }
    for name, response in responses.items():
        is_visible = response.headers.get("Access-Control-Allow-Origin") in (origin, "*")
        require(f"the {name} succeeds, and the page sees that", (response.status // 100, is_visible), (2, True))
    for key in ("by-link", "by-form"):
        require(key, s3.get_object(Bucket=BUCKET, Key=key)["Body"].read(), text)


def main(step: str, text: bytes) -> None:
    """Use the store. The first word printed is the product that has answered."""
    style = {"addressing_style": os.environ.get("ADDRESSING", "path")}
    # Without retries: after the init step, the store has to work at once.
    config = Config(signature_version="s3v4", s3=style, retries={"total_max_attempts": 1}, proxies={})
    s3 = Session().create_client("s3", config=config)
    http = urllib3.PoolManager(ca_certs=os.environ.get("AWS_CA_BUNDLE"))
    if step == "write":
        s3.put_object(Bucket=BUCKET, Key=KEY, Body=text)
    stored = s3.get_object(Bucket=BUCKET, Key=KEY)
    require("the object", stored["Body"].read(), text)
    buckets = ",".join(bucket["Name"] for bucket in s3.list_buckets()["Buckets"])
    require("the buckets", buckets, os.environ.get("BUCKETS", BUCKET))
    url = s3.generate_presigned_url("get_object", {"Bucket": BUCKET, "Key": KEY}).partition("?")[0]
    status = http.request("GET", url).status
    require("an unsigned GET", status, 200 if "IS_PUBLIC" in os.environ else 403)
    checked = [f"{url} in {s3.meta.region_name}", f"buckets {buckets}", f"unsigned {status}"]
    if origin := os.environ.get("PAGE_ORIGIN"):
        upload_as_page(s3, http, origin, text)
        checked.append("uploads of a page")
    if console := os.environ.get("CONSOLE_URL"):
        page = http.request("GET", console, headers={"Accept": "text/html"})
        require("the console", (page.status, b"<html" in page.data), (200, True))
        checked.append("console")
    print(stored["ResponseMetadata"]["HTTPHeaders"]["server"], "; ".join(checked))


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2].encode())
