"""The language of the scripts. Each line is one of these:

    mc WORDS                    the real mc. An alias is `root` or the name of a caller.
    py CALLER METHOD(ARGUMENTS) a call of minio-py's MinioAdmin, with literal arguments
    session CALLER [POLICY]     AssumeRole
    probe CALLER...             S3 requests and one of the admin API, which show each caller's permissions
    file NAME TEXT              writes a file, such as a policy
    caller NAME ID SECRET       names a credential. Without this line, the caller `ann` is `ann` with `ann-secret`.

`A || B` runs B if A fails. `NAME = LINE` makes a caller of the credential that LINE prints, and `$NAME` is its id.
`$URL` is that of the store, `$SOON` a day of the next month, and `$WEBHOOK` the URL of a webhook.
A line that ends in `#! CASE` must differ as `differences` says. Lines that begin with `#` are comments.
"""

from pathlib import Path
from typing import NamedTuple

FOLDER = Path(__file__).with_name("scripts")


class Line(NamedTuple):
    """A line of a script. difference: the name of the intended one, if any."""

    text: str
    difference: str = ""


class Script(NamedTuple):
    """way: how dynafs gets the result of the first `imported_count` lines, `volume` or `export`; empty if none."""

    title: str
    lines: list[Line]
    way: str = ""
    imported_count: int = 0


def read_script(path: Path) -> Script:
    """Return the script in a file."""
    parts = (line.partition("#!") for line in path.read_text().splitlines() if line and not line.startswith("#"))
    return Script(path.stem, [Line(text.strip(), difference.strip()) for text, _, difference in parts])


def fixed_scripts() -> dict[str, Path]:
    """Return the files of the fixed scripts by name."""
    return {path.stem: path for path in sorted(FOLDER.glob("*.txt"))}
