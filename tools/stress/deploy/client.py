"""`client.py write|read`: a client that never retries. It runs on a host, with the standard library alone.

`write` stores new objects and reads earlier ones until its input ends. `read` reads the objects that its input names.
Both print `METHOD NAME OUTCOME` for each request, and use DYNAFS_URL, DYNAFS_TOKEN and DYNAFS_CA. Each request has a
new connection, so that a Service spreads them over all the pods that it takes for ready.
"""

import http.client
import os
import random
import secrets
import select
import ssl
import sys
import urllib.error
import urllib.request

SIZES_BYTES = (100, 4000, 4000, 70_000, 300_000)
PAUSE_S = 0.2
TIMEOUT_S = 30
OBJECTS_MAX = 20_000


def _contents(name: str) -> bytes:
    chance = random.Random(name)
    return chance.randbytes(chance.choice(SIZES_BYTES))


def _request(method: str, name: str, trust: ssl.SSLContext) -> bool:
    """Print the outcome of a request, and return whether it succeeded."""
    request = urllib.request.Request(
        f"{os.environ['DYNAFS_URL']}/v1/files/load/{name}",
        data=_contents(name) if method == "PUT" else None,
        headers={"Authorization": f"Bearer {os.environ['DYNAFS_TOKEN']}"},
        method=method,
    )
    try:
        with urllib.request.urlopen(request, timeout=TIMEOUT_S, context=trust) as response:
            body = response.read()
        outcome = "ok" if method == "PUT" or body == _contents(name) else "wrong contents"
    except urllib.error.HTTPError as error:
        outcome = f"{error.code} {error.read(300)!r}"
    except (OSError, http.client.HTTPException) as error:
        outcome = repr(error)
    print(method, name, outcome, flush=True)
    return outcome == "ok"


def _write(trust: ssl.SSLContext) -> None:
    stored: list[str] = []
    for _ in range(OBJECTS_MAX):
        name = secrets.token_hex(8)
        if _request("PUT", name, trust):
            stored.append(name)
        if stored:
            _request("GET", random.choice(stored), trust)
        if select.select([sys.stdin], [], [], PAUSE_S)[0]:
            return
    sys.exit("the check takes too long")


def main() -> None:
    """Write or read."""
    trust = ssl.create_default_context(cafile=os.environ.get("DYNAFS_CA"))
    if sys.argv[1] == "write":
        _write(trust)
    else:
        for name in sys.stdin.read().split():
            _request("GET", name, trust)


if __name__ == "__main__":
    main()
