"""The files of the console, read once when the node starts."""

import gzip
import html
import mimetypes
import re
from collections.abc import Iterator, Mapping
from functools import cache
from importlib.resources import files
from importlib.resources.abc import Traversable
from typing import NamedTuple

from aiohttp import web
from blake3 import blake3

from dynafs.core.files.name import NOT_FOR_S3, S3_BUCKET_PATTERN
from dynafs.errors import NotFound

PREFIX = "/ui/"
#: What leads to the console from outside of it.
OPEN_PATHS = ("/", "/ui")
#: Relative, so that a proxy which serves the console below a path does not lead into the application beside it.
HOME = "ui/files/"
ASSETS_PREFIX = "/ui/assets/"
#: Where the digest of all assets stands in the page.
BUILD_MARK = b"BUILD"
#: Where the page has the way from its own address up to the node's root, which a proxy may have put below a path.
ROOT_MARK = b"ROOT/"
#: A page with more slashes in its address gets absolute links, so that few versions of it are kept.
DEPTH_MAX = 64
#: Where the page names all modules, so that a browser asks for them at once instead of following imports step by step.
MODULES_MARK = b"MODULES"
#: Where the page has the pattern of the bucket names that S3 allows, and the warning for others.
S3_NAMES_MARK = b"S3_NAMES"
#: Pictures, sound, film and PDF of stored files are shown from their own routes or from memory (blob:).
CONTENT_SECURITY_POLICY = (
    "default-src 'self'; img-src 'self' blob:; media-src 'self' blob:; frame-src blob:; object-src 'none';"
    " base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
)
FOR_EVER = "public, max-age=31536000, immutable"
TYPES = {".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", ".svg": "image/svg+xml"}
#: An Accept-Encoding that allows gzip, and not with the weight 0 (RFC 9110 section 12.5.3).
TAKES_GZIP = re.compile(r"(?:^|[\s,])gzip\s*(?:$|,|;\s*q=(?!0(?:\.0*)?\s*(?:,|$)))", re.IGNORECASE)
#: Smaller ones gain nothing from compression.
COMPRESSED_SIZE_BYTES_MIN = 512


class Asset(NamedTuple):
    """One file of the console.

    packed: the data compressed with gzip, or empty if the file is too small for that.
    """

    content_type: str
    data: bytes
    packed: bytes


class Assets(dict[str, Asset]):
    """The console's files, by their paths below static/.

    build: a digest of all the files.
    """

    def __init__(self, root: Traversable | None = None) -> None:
        super().__init__((path, _asset(path, data)) for path, data in _files(root or files(__package__) / "static"))
        digest = blake3()
        for path, asset in sorted(self.items()):
            digest.update(b"%s\0%d\0" % (path.encode(), len(asset.data))).update(asset.data)
        self.build = digest.hexdigest()[:16]


@cache
def _own_assets() -> Assets:
    return Assets()


class Page:
    """Answers requests for the console."""

    def __init__(self, assets: Assets | None = None) -> None:
        self._assets = _own_assets() if assets is None else assets
        modules = "\n".join(
            f'<link rel="modulepreload" href="ROOT{ASSETS_PREFIX}BUILD/{path}">'
            for path in sorted(self._assets)
            if path.endswith(".js") and not path.startswith("js/visit/")
        )
        page = self._assets["index.html"].data.replace(MODULES_MARK, modules.encode())
        page = page.replace(BUILD_MARK, self._assets.build.encode())
        pattern = html.escape(S3_BUCKET_PATTERN.pattern)
        warning = html.escape(NOT_FOR_S3.replace("`", ""))
        self._template = page.replace(
            S3_NAMES_MARK, f'<meta name="s3-names" content="{pattern}" data-warning="{warning}">'.encode()
        )

    def answer(self, path: str, headers: Mapping[str, str]) -> web.Response:
        """Return the response for a path of the console. Raises NotFound."""
        if path in OPEN_PATHS:
            return web.Response(status=303, headers={"Location": HOME})
        if path.startswith(ASSETS_PREFIX):
            return self._asset(path[len(ASSETS_PREFIX) :], headers)
        return self._show(path, headers)

    def answer_unknown(self, path: str, headers: Mapping[str, str]) -> web.Response:
        """Return the page for an address that leads nowhere; it says where to go on."""
        response = self._show(path, headers)
        response.set_status(404)
        return response

    def answer_visitor(self, path: str, headers: Mapping[str, str]) -> web.Response:
        """Return the page of a link to a folder. It is the same for all links."""
        template = self._assets["visit.html"].data.replace(BUILD_MARK, self._assets.build.encode())
        return self._show(path, headers, template)

    def _show(self, path: str, headers: Mapping[str, str], template: bytes = b"") -> web.Response:
        """Return the page, which differs between addresses only in the links to its assets."""
        depth = path.count("/")
        root = b"../" * (depth - 1) if depth <= DEPTH_MAX else b"/"
        fields = {"Cache-Control": "no-cache", "Content-Security-Policy": CONTENT_SECURITY_POLICY}
        return _response(_page_with(template or self._template, root), headers, fields)

    def _asset(self, path: str, headers: Mapping[str, str]) -> web.Response:
        """Return the response for an asset whose path has the form BUILD/NAME.

        During a rolling upgrade, a page can ask for another build. It gets this node's asset, marked `no-cache`.
        Raises NotFound.
        """
        build, _, name = path.partition("/")
        asset = self._assets.get(name)
        if asset is None or name.endswith(".html"):
            raise NotFound("asset", name[:200])
        return _response(asset, headers, {"Cache-Control": FOR_EVER if build == self._assets.build else "no-cache"})


def is_for_people(method: str, path: str, headers: Mapping[str, str]) -> bool:
    """Return whether a person opened this address in a browser. Below /v1/ every error is JSON."""
    return method == "GET" and not path.startswith("/v1/") and "text/html" in headers.get("Accept", "")


@cache
def _page_with(template: bytes, root: bytes) -> Asset:
    return _asset("index.html", template.replace(ROOT_MARK, root))


def _response(asset: Asset, headers: Mapping[str, str], fields: dict[str, str]) -> web.Response:
    fields = {**fields, "Content-Type": asset.content_type, "Vary": "Accept-Encoding"}
    if asset.packed and TAKES_GZIP.search(headers.get("Accept-Encoding", "")):
        return web.Response(body=asset.packed, headers={**fields, "Content-Encoding": "gzip"})
    return web.Response(body=asset.data, headers=fields)


def _asset(path: str, data: bytes) -> Asset:
    suffix = path[path.rfind(".") :]
    content_type = TYPES.get(suffix) or mimetypes.guess_type(path)[0] or "application/octet-stream"
    packed = gzip.compress(data, mtime=0) if len(data) >= COMPRESSED_SIZE_BYTES_MIN else b""
    return Asset(content_type, data, packed)


def _files(folder: Traversable, path: str = "") -> Iterator[tuple[str, bytes]]:
    for one in folder.iterdir():
        if one.is_dir():
            yield from _files(one, f"{path}{one.name}/")
        else:
            yield path + one.name, one.read_bytes()
