"""Reads a spec file. Unlike the API's JSON, it has units, dates, and references to secrets and policies."""

import os
import re
from collections.abc import Collection
from datetime import datetime, time
from functools import cache
from itertools import count
from pathlib import Path
from typing import Any, cast

import msgspec

from dynafs.api.choices import choices_hint, meant_choice, with_meant_choices
from dynafs.api.durations import parse_days, parse_duration
from dynafs.api.notifications import TargetSpec
from dynafs.api.oidc import ProviderSpec, RoleSpec
from dynafs.api.policy_problems import problems_of
from dynafs.api.sizes import parse_size_bytes
from dynafs.api.spec import (
    TEAMS_FORMAT,
    BucketSpec,
    ClusterSpec,
    GroupSpec,
    KeySpec,
    Place,
    PolicySpec,
    Spec,
    SpecRemark,
)
from dynafs.api.times import fixed_time
from dynafs.api.trash import parse_keep_s
from dynafs.cli.output import message_of
from dynafs.cli.policies.files import read_policy_file
from dynafs.cli.spec.secret_files import read_key_secret
from dynafs.cli.spec.toml_text import dotted, line_numbers
from dynafs.config.toml_documents import parse_toml
from dynafs.config.user_files import user_path
from dynafs.errors import RequestInvalid

#: {field of the API: the settings of a file that can give it}
_SOURCES = {
    "secret": ("secret_file", "secret_env"),
    "policy": ("policy", "policy_file"),
    "url": ("url", "url_file", "url_env"),
}
_PATH_PART = re.compile(r"\.(\w+)|\[(\d+)\]")
_UNKNOWN = re.compile(r"Object contains unknown field `(.*)`", re.DOTALL)
_type_info = cache(msgspec.inspect.type_info)


class _ValueInvalid(Exception):
    """A value in a spec is invalid.

    at: the value's place, which may be deep within a setting.
    """

    def __init__(self, at: Place, reason: str) -> None:
        self.remark = SpecRemark(at, reason)


class SpecFile:
    """A parsed file. Its `spec` is complete only if it has no `problems`."""

    def __init__(self, name: str, text: str, folder: Path) -> None:
        """Parse a spec, and collect its problems.

        folder: the folder against which relative paths are resolved.
        """
        self._name = name
        self._text = text
        self._folder = folder
        self.problems: list[SpecRemark] = []
        try:
            tables = parse_toml(text)
        except (ValueError, RecursionError) as error:
            self._refuse((), f"not valid TOML: {error}")
            self._text = ""
            tables = {}
        # A table, because a bare key would end up in the last table of another file when files are concatenated.
        header = tables.pop("spec", {})
        if header not in ({}, {"format": 2}, {"format": TEAMS_FORMAT}):
            self._refuse(("spec",), f"this table takes only format = 2 or format = {TEAMS_FORMAT}")
        self.spec = Spec(
            self._section(tables, "buckets", BucketSpec),
            self._section(tables, "keys", KeySpec),
            providers=self._section(tables, "providers", ProviderSpec) or msgspec.UNSET,
            roles=self._section(tables, "roles", RoleSpec) or msgspec.UNSET,
            targets=self._section(tables, "targets", TargetSpec) or msgspec.UNSET,
            format=TEAMS_FORMAT if header == {"format": TEAMS_FORMAT} else 2 if header else msgspec.UNSET,
            cluster=self._cluster(tables.pop("cluster", {})),
            policies=self._section(tables, "policies", PolicySpec) or msgspec.UNSET,
            groups=self._section(tables, "groups", GroupSpec) or msgspec.UNSET,
        )
        for other in tables:
            rarer = "groups, policies, providers, roles, targets and cluster"
            self._refuse((other,), f"unknown table; use [buckets.NAME] and [keys.ID], or {rarer}")

    def describe(self, remarks: Collection[SpecRemark]) -> list[str]:
        """Return remarks as FILE:LINE: PLACE: MESSAGE, in the order of the file."""
        lines = line_numbers(self._text) if remarks else {}
        found = []
        for one in remarks:
            # Not as far up as the section: what is to be pruned has no line.
            places = [one.at, *(one.at[:size] for size in range(len(one.at) - 1, 1, -1))]
            line = next((lines[place] for place in places if place in lines), 0)
            parts = (f"{self._name}:{line}" if line else self._name, dotted(one.at), one.message)
            found.append((line, ": ".join(filter(None, parts))))
        return [text for _, text in sorted(found)]

    def _refuse(self, at: Place, message: str) -> None:
        self.problems.append(SpecRemark(at, message))

    def _cluster(self, table: object) -> ClusterSpec | msgspec.UnsetType:
        if not isinstance(table, dict):
            self._refuse(("cluster",), "use a table: [cluster]")
            return msgspec.UNSET
        return self._entry(("cluster",), table, ClusterSpec) if table else msgspec.UNSET

    def _section[S: msgspec.Struct](self, tables: dict[str, Any], section: str, kind: type[S]) -> dict[str, S]:
        entries = tables.pop(section, {})
        found = {}
        advice = f"use a table for each one: [{section}.NAME]"
        if not isinstance(entries, dict):
            self._refuse((section,), advice)
            return {}
        for name, table in entries.items():
            if isinstance(table, dict):
                found[name] = self._entry((section, name), table, kind)
            else:
                self._refuse((section, name), advice)
        return found

    def _entry[S: msgspec.Struct](self, at: Place, table: dict[str, Any], kind: type[S]) -> S:
        """Convert field by field, so that one problem does not hide the next."""
        known = [one for field in kind.__struct_fields__ for one in _SOURCES.get(field, (field,))]
        fields: dict[str, object] = {}
        for sources in _SOURCES.values():
            if len(rivals := [source for source in sources if source in table]) > 1:
                self._refuse(at, f"set either {' or '.join(rivals)}")
        table = cast("dict[str, Any]", with_meant_choices(table, _type_info(kind)))
        for field, value in table.items():
            if field not in known:
                hint = "; a name with dots needs quotes" if isinstance(value, dict) else ""
                self._refuse((*at, field), f"unknown setting; use {', '.join(known)}{hint}")
                continue
            try:
                given = self._given(at, field, value, is_minio=table.get("policy_rules", table.get("rules")) == "minio")
                msgspec.convert(given, kind)
                fields |= given
            except msgspec.ValidationError as error:
                self.problems.append(_located(at, error, kind))
            except _ValueInvalid as error:
                self.problems.append(error.remark)
            except RequestInvalid as error:
                self._refuse((*at, field), error.reason)
            except ValueError as error:
                self._refuse((*at, field), str(error))
        return msgspec.convert(fields, kind)

    def _given(self, at: Place, field: str, value: object, *, is_minio: bool) -> dict[str, object]:
        """Return a setting as the API has it. Raises _ValueInvalid, RequestInvalid, ValueError."""
        if field not in (*_SOURCES["secret"], "url_file", "url_env", "policy_file"):
            return {field: _plain((*at, field), field, value)}
        if not isinstance(value, str):
            raise ValueError("write its name in quotes")  # noqa: TRY004
        if field == "policy_file":
            return {"policy": self._policy(value, str(at[1]) if at[0] == "buckets" else None, is_minio=is_minio)}
        return {field.partition("_")[0]: self._secret(field, value)}

    def _policy(self, name: str, bucket: str | None, *, is_minio: bool) -> str:
        """Return the policy in a file. It is validated here, where its lines are known. Raises ValueError."""
        try:
            file = read_policy_file(self._folder / user_path(name))
        except OSError as error:
            raise ValueError(message_of(error)) from None
        # MinIO's rules accept more, and what they accept depends on the bucket's mark.
        if not is_minio and (problems := problems_of(file.text, bucket, is_stored=True)):
            raise ValueError(file.describe(problems[0]))
        return file.text

    def _secret(self, field: str, source: str) -> str:
        """Return the secret in a file or variable. Raises ValueError."""
        if field.endswith("_file"):
            return read_key_secret(self._folder / user_path(source))
        if secret := os.environ.get(source, "").strip():
            return secret
        # Without its name, which may be a secret in the wrong place.
        raise ValueError("this environment variable is not set, or empty")


def _plain(at: Place, field: str, value: Any) -> Any:
    """Return a value as the API has it. Raises _ValueInvalid, ValueError."""
    if field in ("policy", "minio_policy") and isinstance(value, dict):
        return msgspec.json.encode(value).decode() if value else ""
    if field == "default_retention" and value == {}:
        return None
    if field == "trash_keep":
        value = meant_choice(value, ("off", "default"))
    if field in ("lifecycle", "cors") and isinstance(value, list):
        rules = _with_ids(value) if field == "lifecycle" else value
        return [_plain((*at, index), field, rule) for index, rule in enumerate(rules)]
    if field in ("quota", "default_retention", "lifecycle", "cors") and isinstance(value, dict):
        return {name: _plain((*at, name), name, one) for name, one in value.items()}
    try:
        if field == "expires" and not isinstance(value, datetime):
            return None if value == "never" else fixed_time(str(value), field)
        return _from_text(field, value) if isinstance(value, str) else value
    except (RequestInvalid, ValueError) as error:
        raise _ValueInvalid(at, error.reason if isinstance(error, RequestInvalid) else str(error)) from None


def _with_ids(rules: list[Any]) -> list[Any]:
    """Number the rules without an id. Not as `dynafs lifecycle` does, or one could be taken for a rule made there."""
    taken = {str(rule["id"]) for rule in rules if isinstance(rule, dict) and "id" in rule}
    free = (name for number in count(1) if (name := f"applied-{number}") not in taken)
    return [rule | {"id": next(free)} if isinstance(rule, dict) and "id" not in rule else rule for rule in rules]


def _from_text(field: str, text: str) -> object:
    """Return the size, duration or date in a field that has one, else the text. Raises RequestInvalid, ValueError."""
    if "size_bytes" in field:
        # Spec files may group digits with spaces.
        return parse_size_bytes(text.replace(" ", ""))
    if field.endswith("days"):
        return parse_days(text, field, bare_unit="d")
    if field == "trash_keep":
        parse_keep_s(text, field)
    if field == "age_s":
        return round(parse_duration(text, bare_unit="s").seconds)
    if field == "years":
        if years := parse_duration(text, bare_unit="y").whole_years:
            return years
        raise ValueError("write whole years, or use days")
    if field == "expire_on":
        moment = fixed_time(text, field)
        if moment.utcoffset() or moment.time() != time():
            raise ValueError("expire_on takes a date; days begin at midnight UTC")
        return moment.date()
    return text


def _located[S: msgspec.Struct](entry: Place, error: msgspec.ValidationError, kind: type[S]) -> SpecRemark:
    """Return an error of msgspec, which ends with a JSON path, as a problem within an entry."""
    message, _, path = str(error).rpartition(" - at `")
    within = [name or int(index) for name, index in _PATH_PART.findall(path.partition("[...]")[0])]
    if unknown := _UNKNOWN.fullmatch(message):
        return SpecRemark((*entry, *within, unknown[1]), "unknown setting")
    message = message.replace(" | null", "").replace("`object`", "`table`").replace("enum ", "").removeprefix("Object ")
    return SpecRemark((*entry, *within), message[:1].lower() + message[1:] + choices_hint(error, kind))
