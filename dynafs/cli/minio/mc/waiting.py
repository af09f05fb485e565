"""Waiting for a store, by requests without a key."""

import re
import ssl
import sys
import time
from http.client import HTTPException
from itertools import count
from urllib.request import HTTPHandler, HTTPSHandler, OpenerDirector, ProxyHandler

PAUSE_S = 1.0
#: After a 503, for a store that has not answered at all, and for `ready`.
RETRIES_MAX = 60
RECONNECTS_MAX = 5
READY_TRIES_MAX = 300
#: A wait is reported once in this many tries.
TRIES_PER_REPORT = 15
_TIMEOUT_S = 10
_BODY_SIZE_MAX = 4096
#: A URL of any other form may hold a misplaced secret, and is left to the client.
URL = re.compile(r"https?://(?P<host>[\w.-]+|\[[0-9A-Fa-f:.]+\])(:\d{1,5})?/?", re.ASCII)


def wait_for_store(url: str) -> None:
    """Wait for the end of an import, and for a while if the store is unavailable."""
    patience = RECONNECTS_MAX
    retries = 0
    for tries in count():
        status, code, reason = _ask(url, "")
        if status == 503:
            # The port may be closed for a while between an import and the start of the node.
            patience = RETRIES_MAX
        retries = 0 if code == "ImportUnderWay" else retries + 1
        if status not in (0, 503) or retries > patience:
            return
        _pause(tries, reason)


def wait_until_ready(url: str) -> bool:
    """Return whether the store has become ready in time."""
    for tries in range(READY_TRIES_MAX):
        status, code, reason = _ask(url, "minio/health/cluster")
        # A store that has no such probe is ready once it answers as S3.
        if status == 200 or code in ("AccessDenied", "NoSuchBucket", "NoSuchKey"):
            return True
        _pause(tries, reason)
    return False


def _ask(url: str, path: str) -> tuple[int, str, str]:
    """Return the status or 0, the code of an S3 error, and a description. Follow no redirect."""
    opener = OpenerDirector()
    # Nothing secret is sent, and the client verifies the certificate afterwards.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    handlers = [HTTPHandler(), HTTPSHandler(context=context)]
    # Docker hands its own proxy to every container.
    is_local = (found := URL.fullmatch(url)) and found["host"] in ("localhost", "127.0.0.1", "[::1]")
    for handler in (*handlers, ProxyHandler({} if is_local else None)):
        opener.add_handler(handler)
    try:
        with opener.open(f"{url.removesuffix('/')}/{path}", timeout=_TIMEOUT_S) as response:
            body = response.read(_BODY_SIZE_MAX).decode(errors="replace")
    except (OSError, HTTPException, ValueError, OverflowError) as error:
        return 0, "", f"{url} does not answer: {error}"
    fields = dict(re.findall(r"<(Code|Message)>([ -;=-~]*)<", body))
    return response.status, fields.get("Code", ""), f"{url} answers {response.status} {fields.get('Message', '')}"


def _pause(tries: int, reason: str) -> None:
    if tries % TRIES_PER_REPORT == 0:
        sys.stderr.write(f"mc: waiting, because {reason}\n")
    time.sleep(PAUSE_S)
