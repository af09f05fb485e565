"""Values of formats that schemathesis does not know. It loads this module by `schemathesis.toml`."""

from base64 import b64encode

import schemathesis
from hypothesis import strategies as st


def _base64(size_bytes: int) -> st.SearchStrategy[str]:
    return st.binary(min_size=size_bytes, max_size=size_bytes).map(lambda digest: b64encode(digest).decode())


# Printable, with no space at either end.
schemathesis.openapi.format(
    "label", st.text(min_size=1).filter(lambda text: text.isprintable() and text == text.strip())
)
schemathesis.openapi.format("past-time", st.sampled_from(["0s", "2h", "yesterday", "2020-02-29T12:00:00+01:00"]))
# The pattern of each header field picks the values that it takes.
schemathesis.openapi.format(
    "digest",
    _base64(32).map("sha-256=:{}:".format)
    | _base64(32).map("sha-256={}".format)
    | _base64(16)
    | st.binary(min_size=32, max_size=32).map(bytes.hex),
)
