"""Settings take sizes, rates and durations with units, from every source."""

from functools import reduce

import pytest

from dynafs.config.checks import ranged_numbers
from dynafs.config.loading import parse_settings, read_tables
from dynafs.config.overrides import from_assignments, from_environment, merged
from dynafs.config.problems import Problems
from dynafs.errors import ConfigError

pytestmark = pytest.mark.everyday

ONE_NODE = {"node": {"name": "a", "data_dir": "/data"}, "cluster": {"n": 1, "secret": "s" * 16}}


def setting(name: str, tables) -> object:
    return reduce(getattr, name.split("."), parse_settings(merged(ONE_NODE, tables)))


def assigned(name: str, text: str) -> object:
    return setting(name, from_assignments([f"{name}={text}"], Problems()))


@pytest.mark.parametrize(("name", "text", "value"), [
    ("storage.cache_size_bytes", "1GiB", 1 << 30), ("limits.download_bytes", "1.5 gb", 3 << 29),
    ("storage.cache_size_bytes", "64K", 65536), ("http.bytes_per_s_per_key_max", "10 MiB/s", 10 << 20),
    ("http.body_rate_bytes_per_s_min", "1K", 1024), ("healing.scrub_period_s", "60 days", 60 * 86_400.0),
    ("healing.hint_age_s", "1h30m", 5400.0), ("timeouts.reconnect_min_s", "100ms", 0.1),
    ("timeouts.request_s", "2.5 s", 2.5), ("cluster.max_clock_skew_ms", "2m", 120_000),
    ("cluster.max_clock_skew_ms", "500ms", 500), ("timeouts.hedge_min_ms", "0.5 ms", 0.5),
    ("cluster.max_clock_skew_ms", "1.001s", 1001),
])  # fmt: skip
def test_file_option_and_variable_agree(tmp_path, name, text, value) -> None:
    (file := tmp_path / "node.toml").write_text(f'{name} = "{text}"')
    variable = from_environment({f"DYNAFS_{name.replace('.', '_').upper()}": text})
    found = [setting(name, read_tables(file)), assigned(name, text), setting(name, variable)]
    assert [(one, type(one)) for one in found] == [(value, type(value))] * 3


def test_every_setting_with_a_unit_in_its_name_takes_one() -> None:
    """The others are counts and shares."""
    for name, value, _ in ranged_numbers(parse_settings(ONE_NODE)):
        unit = "B" if "bytes" in name else {"s": "s", "ms": "ms"}.get(name.rpartition("_")[2])
        if unit:
            assert assigned(name, f"{value} {unit}") == value, name


@pytest.mark.parametrize(("name", "text", "reason"), [
    ("storage.cache_size_bytes", "1h", "write a size"), ("storage.cache_size_bytes", "-1GiB", "cannot be negative"),
    ("storage.cache_size_bytes", "2TiB", "1099511627776"), ("storage.cache_size_bytes", "9999PB", "too large"),
    ("healing.scrub_period_s", "1M", "is ambiguous"), ("healing.scrub_period_s", "NaN", "write a duration"),
    ("healing.scrub_period_s", "9" * 60 + "y", "315360000"), ("cluster.max_clock_skew_ms", "1.5ms", "Expected `int`"),
    ("http.requests_per_s_per_key_max", "1K", "Expected `int`"),
])  # fmt: skip
def test_bad_amount_names_the_setting_and_the_reason(name, text, reason) -> None:
    with pytest.raises(ConfigError) as refused:
        assigned(name, text)
    (problem,) = refused.value.problems
    assert (problem.startswith(f"{name}: "), reason in problem) == (True, True), problem
