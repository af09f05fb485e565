"""Sizes and rates as people type them."""

import pytest

from dynafs.api.sizes import parse_bytes_per_s, parse_size_bytes
from dynafs.errors import RequestInvalid

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize(("size_bytes", "spellings"), {
    0: ["0", "0B", "0.0 GiB"],
    1: ["1", "1 byte"],
    1_234_567: ["1234567", "1234567 bytes", "1,234,567 B", "1.2 MiB (1234567 bytes)", "1.2 MiB (1,234,567 bytes)"],
    1126: ["1.1K"],
    1 << 19: [".5m", "512 kB"],
    500 << 30: ["500G", "500GB", "500GiB", "500 GB", "500gb", "500.0 GiB", " 500\u00a0gib ", "500Gi"],
    1 << 40: ["1Ti", "1t", "1024G"],
    3 << 39: ["1.5TB"],
    (1 << 62) - 1: [str((1 << 62) - 1)],
    1 << 62: ["4096 PiB"],
}.items())  # fmt: skip
def test_spellings(size_bytes, spellings) -> None:
    assert {text: parse_size_bytes(text) for text in spellings} == dict.fromkeys(spellings, size_bytes)


@pytest.mark.parametrize(("reason", "spellings"), {
    "write a size such as": [
        "", ".", "G", "1.G", "nan", "inf", "1e9", "1,5 GB", "1,500 GB", "1,500", "1 5G", "1G 5M", "1 Gbit", "1iB",
        "1MiB/s", "\u0661", "\udc80", "1" * 100_000,
    ],
    "cannot be negative": ["-1", "-1.5 GB"],
    "not a whole number of bytes": ["1.5", "0.5 B", "0.0001K"],
    "too large": ["4097P", "999999999T", "9" * 60],
}.items())  # fmt: skip
def test_bad_sizes_name_the_reason(reason, spellings) -> None:
    for text in spellings:
        with pytest.raises(RequestInvalid, match=reason) as refused:
            parse_size_bytes(text)
        assert len(refused.value.message) < 200


def test_rates_are_sizes_per_second() -> None:
    assert parse_bytes_per_s("80.0 MiB/s") == parse_bytes_per_s("80m") == 80 << 20
    assert [parse_bytes_per_s(text, bare_bytes=1 << 20) for text in ("80", "0.5", "80B")] == [80 << 20, 1 << 19, 80]
    for text in ("100Mbps", "1GB/h", "/s"):
        with pytest.raises(RequestInvalid, match="write a rate"):
            parse_bytes_per_s(text)
