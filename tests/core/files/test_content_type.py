"""Content types that are guessed from names."""

import subprocess
import sys

import pytest

from dynafs.core.files.content_type import guess_content_type

pytestmark = pytest.mark.everyday

COMMON = {
    "a.txt": "text/plain; charset=utf-8",
    "a.CSV": "text/csv; charset=utf-8",
    "a.md": "text/markdown; charset=utf-8",
    "a.js": "text/javascript; charset=utf-8",
    "a.html": "text/html",
    "a.xml": "application/xml",
    "a.webp": "image/webp",
    "a.flac": "audio/flac",
    "a.woff2": "font/woff2",
    "a.docx": "application/vnd.openxmlformats-officedocument.wordprocessingml.document",
}


def test_common_types_need_no_table_on_the_machine():
    program = (
        "import mimetypes, sys; mimetypes.knownfiles.clear()\n"
        "from dynafs.core.files.content_type import guess_content_type\n"
        "for name in sys.argv[1:]: print(guess_content_type(name))"
    )
    printed = subprocess.check_output([sys.executable, "-c", program, *COMMON], text=True)
    assert printed.splitlines() == [*COMMON.values()]


def test_type_follows_the_last_ending_of_the_name():
    unknown = "application/octet-stream"
    expected = {
        **COMMON,
        "a.b.lz4": "application/x-lz4",
        "a.zst": "application/zstd",
        "a.log": "text/plain; charset=utf-8",
        "a.b/c.d/e.f.png": "image/png",
        "X.png": "image/png",
        ".hidden.png": "image/png",
        "page.html.gz": "application/gzip",
        "a.tgz": "application/gzip",
        "a.no-such-ending": unknown,
        "png": unknown,
        "a.png/b": unknown,
        "a/b/.png": unknown,
        "..png": unknown,
    }
    assert {path: guess_content_type(path) for path in expected} == expected
