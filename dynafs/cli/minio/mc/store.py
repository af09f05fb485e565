"""Requests to one S3 address.

botocore signs and sends them, but its client is not used: that takes longer to load, obeys the container's AWS_
variables, refuses host names with an underscore, and may send a HEAD, whose response cannot name an import.
"""

import ssl
import time
from base64 import b64encode
from hashlib import md5
from itertools import count
from urllib.parse import quote, urlencode, urlsplit
from xml.etree.ElementTree import Element, ParseError, fromstring

import msgspec
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import BotoCoreError
from botocore.httpsession import URLLib3Session
from botocore.utils import get_environ_proxies

from dynafs.cli.terminal import err

DEFAULT_REGION = "us-east-1"
#: The error code of a node that is still importing MinIO's volume.
IMPORTING = "ImportUnderWay"
PAUSE_S = 1.0
#: After a 503, and for a store that has not answered at all.
RETRIES_MAX = 60
RECONNECTS_MAX = 5
#: A wait is reported once in this many tries.
TRIES_PER_REPORT = 15
_TIMEOUTS_S = (10, 60)


class Alias(msgspec.Struct, frozen=True):
    """An address, and the key to use there. Without a key, requests are anonymous."""

    url: str
    key_id: str = ""
    secret: str = ""
    token: str = ""


class Failed(Exception):
    """A command has failed. status: that of the response, or 0. code, region: those of an S3 error."""

    def __init__(self, message: str, status: int = 0, code: str = "", region: str = "") -> None:
        super().__init__(message)
        self.status = status
        self.code = code
        self.region = region


class Store:
    """An S3 address. Its methods raise Failed."""

    def __init__(self, alias: Alias, *, is_insecure: bool, region: str = "") -> None:
        self.alias = alias
        self._region = region or DEFAULT_REGION
        # Docker hands its own proxy to every container.
        is_local = urlsplit(alias.url).hostname in ("localhost", "127.0.0.1", "::1")
        proxies = {} if is_local else get_environ_proxies(alias.url)
        authorities = ssl.get_default_verify_paths().cafile or True
        self._session = URLLib3Session(verify=not is_insecure and authorities, proxies=proxies, timeout=_TIMEOUTS_S)

    def request(self, method: str, path: str, query: dict[str, str] | None = None, body: bytes = b"") -> bytes:
        """Return the body of a response. Wait for the end of an import, and for a while if the store is unavailable."""
        patience = RECONNECTS_MAX
        retries = 0
        tries = count()
        while True:
            try:
                return self.request_once(method, path, query, body)
            except Failed as error:
                if error.status == 503:
                    # The port may be closed for a while between an import and the start of the node.
                    patience = RETRIES_MAX
                retries = 0 if error.code == IMPORTING else retries + 1
                is_misdirected = error.region not in ("", self._region)
                if retries > patience or not (is_misdirected or error.status in (0, 503)):
                    raise
                if is_misdirected:
                    self._region = error.region
                else:
                    pause(next(tries), error)

    def request_once(self, method: str, path: str, query: dict[str, str] | None = None, body: bytes = b"") -> bytes:
        """Return the body of a response."""
        alias = self.alias
        fields = urlencode(query or {}, errors="surrogateescape", quote_via=quote)
        url = f"{alias.url}/{quote(path, errors='surrogateescape')}?{fields}".removesuffix("?")
        headers = {"Content-MD5": b64encode(md5(body, usedforsecurity=False).digest()).decode()} if body else {}
        request = AWSRequest(method, url, headers, body)
        if alias.key_id:
            S3SigV4Auth(Credentials(alias.key_id, alias.secret, alias.token), "s3", self._region).add_auth(request)
        try:
            response = self._session.send(request.prepare())
        except BotoCoreError as error:
            raise Failed(f"no response from {alias.url}: {error.kwargs.get('error') or error}") from None
        if response.status_code < 300:
            return bytes(response.content)
        document = _parsed(response.content)
        code = document.findtext("{*}Code", "")
        reason = f"{document.findtext('{*}Message', '')} ({code})" if code else "this is no error of S3; check the port"
        if code == "AccessDenied" and not alias.key_id:
            reason += "; the alias has no key, so give it one with mc alias set"
        region = document.findtext("{*}Region", "") if code == "AuthorizationHeaderMalformed" else ""
        raise Failed(f"{alias.url} answers {response.status_code}: {reason}", response.status_code, code, region)

    def document(self, root: str, path: str, query: dict[str, str] | None = None) -> Element:
        """Return the XML document that a GET gives, which must have this root element."""
        found = _parsed(self.request("GET", path, query))
        if found.tag.rpartition("}")[2] != root:
            raise Failed(f"no S3 API answers at {self.alias.url}; check the port")
        return found


def pause(tries: int, reason: Failed) -> None:
    """Wait before the next try, and now and then say why."""
    if tries % TRIES_PER_REPORT == 0:
        err.say(f"mc: waiting, because {reason}")
    time.sleep(PAUSE_S)


def _parsed(body: bytes) -> Element:
    try:
        return fromstring(body)  # noqa: S314  # expat limits the expansion of entities
    except ParseError:
        return Element("none")
