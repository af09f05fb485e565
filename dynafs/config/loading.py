"""Loading of settings files. Every value is converted separately, so that all problems are found at once."""

import difflib
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Literal, get_args, get_origin

import msgspec

from dynafs.api.choices import meant_choice
from dynafs.api.durations import parse_duration
from dynafs.api.sizes import parse_bytes_per_s, parse_size_bytes
from dynafs.config.checks import check_sections
from dynafs.config.defaults import with_defaults
from dynafs.config.master_key import fill_master_keys
from dynafs.config.obstacles import reason_of
from dynafs.config.overrides import Tables, merged
from dynafs.config.paths import with_expanded_paths
from dynafs.config.problems import Problems
from dynafs.config.secret_files import fill_secrets
from dynafs.config.sections import Section, Settings, fields_of
from dynafs.config.toml_documents import parse_toml
from dynafs.config.user_files import decode_text, user_path
from dynafs.core.ring.names import excerpt
from dynafs.errors import ConfigError, RequestInvalid

FILE_SIZE_BYTES_MAX = 4 << 20
#: The largest integer of TOML.
NUMBER_MAX = (1 << 63) - 1


def load_settings(path: Path, environment: Mapping[str, str], *, is_insecure: bool = False) -> Settings:
    """Return the checked settings of a TOML file. Secrets in `environment` override those in the file.

    is_insecure: whether to turn on http.insecure.

    Raises ConfigError, which lists all problems.
    """
    raw = merged(read_tables(path), {"http": {"insecure": True}} if is_insecure else {})
    return settings_from(raw, path, environment, Problems())


def settings_from(tables: Tables, source: Path, environment: Mapping[str, str], problems: Problems) -> Settings:
    """Return the checked settings, with their secrets.

    source: the path of the settings file.
    problems: the problems that were found so far.

    Raises ConfigError, which lists all problems.
    """
    raw = with_expanded_paths(merged(tables), problems)
    fill_secrets(raw, user_path(source), environment, problems)
    fill_master_keys(raw, user_path(source), environment, problems)
    return _parsed(raw, problems)


def draft_settings(raw: Mapping[str, object]) -> Settings:
    """Return unchecked settings, from which to derive defaults. A value of a wrong type counts as missing."""
    settings: Settings = _section(Settings, raw, "", Problems())
    return settings


def parse_settings(raw: Mapping[str, object]) -> Settings:
    """Return the checked settings for parsed TOML tables. Raises ConfigError, which lists all problems."""
    problems = Problems()
    return _parsed(with_expanded_paths(raw, problems), problems)


def _parsed(raw: Mapping[str, object], problems: Problems) -> Settings:
    settings: Settings = _section(Settings, with_defaults(raw, draft_settings(raw)), "", problems)
    check_sections(settings, problems)
    problems.raise_if_any()
    return settings


def read_tables(path: Path) -> Tables:
    """Return the tables of a file. Raises ConfigError."""
    path = user_path(path)
    try:
        with path.open("rb") as file:
            data = file.read(FILE_SIZE_BYTES_MAX + 1)
        if len(data) > FILE_SIZE_BYTES_MAX:
            raise ConfigError([f"{path}: a settings file can have at most {FILE_SIZE_BYTES_MAX} bytes"])
        return parse_toml(decode_text(data, path))
    except OSError as error:
        raise ConfigError([f"{path}: cannot be read: {reason_of(error)}"]) from None
    except (ValueError, RecursionError) as error:
        # ValueError: of TOML, and of numbers with thousands of digits.
        raise ConfigError([f"{path}: not valid TOML: {error}"]) from None


def _section(kind: type[Section], raw: object, path: str, problems: Problems) -> Any:
    """Return a section. Missing and invalid settings get their default or "", and are added to `problems`."""
    if not isinstance(raw, Mapping):
        problems.add(path, f"use a table, not {raw!r:.40}")
        raw = {}
    fields = {field.name: field for field in fields_of(kind)}
    for name in raw.keys() - fields.keys():
        near = difflib.get_close_matches(name, fields, 1)
        hint = f"did you mean {near[0]}?" if near else f"choose from {', '.join(fields)}"
        problems.add(_at(path, name if name.isprintable() else excerpt(name)), f"unknown setting; {hint}")
    values = {}
    for name, field in fields.items():
        where = _at(path, name)
        if name in raw:
            values[name] = _value(field.type, raw[name], where, problems)
        elif field.required and _is_section(field.type):
            values[name] = _section(field.type, {}, where, problems)
        elif field.required:
            problems.add(where, "is missing")
        if field.required and values.get(name) is None:
            values[name] = ""
    return kind(**{name: value for name, value in values.items() if value is not None})


def _value(kind: Any, raw: object, where: str, problems: Problems) -> object:
    """Return a value of the expected type, None if it has another one. `checks` checks its range."""
    if _is_section(kind):
        return _section(kind, raw, where, problems)
    if get_origin(kind) is Annotated:
        kind = get_args(kind)[0]
    if get_origin(kind) is tuple and _is_section(item := get_args(kind)[0]) and isinstance(raw, list):
        return tuple(_section(item, one, f"{where} {number}", problems) for number, one in enumerate(raw, 1))
    if isinstance(raw, int) and not -NUMBER_MAX <= raw <= NUMBER_MAX:
        problems.add(where, f"numbers go to {NUMBER_MAX}")
        return None
    if get_origin(kind) is Literal and (raw := meant_choice(raw, get_args(kind))) not in get_args(kind):
        problems.add(where, f"use {' or '.join(map(json.dumps, get_args(kind)))}, not {excerpt(str(raw))}")
        return None
    try:
        found: object = msgspec.convert(_in_own_unit(where, raw) if isinstance(raw, str) else raw, kind)
    except RequestInvalid as error:
        problems.add(where, error.reason)
        return None
    except msgspec.ValidationError as error:
        problems.add(where, str(error).replace(" - at `$", " - at item `"))
        return None
    return found


def _in_own_unit(name: str, text: str) -> object:
    """Return a size, rate or duration in the unit that the name of its setting has, and any other text as it is.

    Raises RequestInvalid.
    """
    if text.isdigit():
        return text  # a number in quotes, which is a mistake in every setting
    if "bytes" in name:
        return parse_bytes_per_s(text) if "bytes_per_s" in name else parse_size_bytes(text)
    if name.endswith("_s"):
        return parse_duration(text).seconds
    if name.endswith("_ms"):
        duration_ms = round(parse_duration(text).seconds * 1000, 6)
        return int(duration_ms) if duration_ms.is_integer() else duration_ms
    return text


def _is_section(kind: Any) -> bool:
    return isinstance(kind, type) and issubclass(kind, Section)


def _at(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name
