"""Runs the lines of a script against one store."""

import ast
import re
import shlex
import subprocess
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from botocore.exceptions import ClientError
from botocore.session import Session
from minio import MinioAdmin
from minio.credentials.providers import StaticProvider
from minio.error import MinioAdminException
from urllib3 import PoolManager

from tools.stress.migration.admin import outputs
from tools.stress.migration.admin.probes import allowed_requests
from tools.stress.migration.seeded.caller import Caller
from tools.stress.migration.seeded.source import MC_TIMEOUT_S
from tools.stress.migration.source import ROOT_PASSWORD, ROOT_USER

_PRINTED = (r'(?:"accessKey": ?"|Access Key: )([^"\s]+)', r'(?:"secretKey": ?"|Secret Key: )([^"\s]+)')


class Credential(NamedTuple):
    """What a caller signs with."""

    key_id: str
    secret: str
    token: str | None = None


class Seen(NamedTuple):
    """What a client has seen. code: its exit code. fields: what is compared. output: all of it."""

    code: int
    fields: object
    output: str = ""

    @property
    def allowed(self) -> frozenset[str] | None:
        """The requests that a probe has found allowed; None for any other command."""
        return self.fields if isinstance(self.fields, frozenset) else None


class Player:
    """The clients of one store. work: the folder of the script's files. variables: what `$NAME` stands for."""

    def __init__(self, mc: str, work: Path, variables: Mapping[str, str]) -> None:
        self.url = ""
        self.work = work
        self.callers = {"root": Credential(ROOT_USER, ROOT_PASSWORD)}
        #: the callers whose credentials the store has chosen
        self.generated: dict[str, Credential] = {}
        self._mc = mc
        self._variables = variables

    def play(self, line: str) -> list[Seen]:
        """Run a line, and return the result of each of its commands that has run."""
        seen = []
        for command in line.split(" || "):
            seen.append(self._run(command))
            if not seen[-1].code:
                break
        return seen

    def _run(self, command: str) -> Seen:
        name, command = command.split(" = ", 1) if re.match(r"\w+ = ", command) else ("", command)
        values = {known: one.key_id for known, one in self.generated.items()} | {**self._variables, "URL": self.url}
        for known, value in values.items():
            command = command.replace(f"${known}", value)
        match command.split(" ", 2):
            case ["file", file_name, text]:
                (self.work / file_name).write_text(text)
                return Seen(0, None)
            case ["caller", alias, credential_words]:
                self.callers[alias] = Credential(*shlex.split(credential_words))
                return Seen(0, None)
            case ["probe", *_]:
                return Seen(0, frozenset(f"{one}: {what}" for one in command.split()[1:] for what in self._probe(one)))
            case ["session", caller, *policy]:
                return self._assume_role(name, caller, *policy)
            case ["py", caller, call]:
                return self._reduced(name, command, *self._call(caller, call))
            case ["mc", *_]:
                return self._reduced(name, command, *self._run_mc(shlex.split(command)[1:]))
        raise ValueError(f"not a line of a script: {command}")

    def _credential(self, caller: str) -> Credential:
        return self.generated.get(caller) or self.callers.get(caller) or Credential(caller, f"{caller}-secret")

    def _reduced(self, name: str, command: str, code: int, output: str) -> Seen:
        if code:
            return Seen(code, outputs.of_failure(output), output)
        printed = [found[1] for pattern in _PRINTED if (found := re.search(pattern, output))]
        if name and len(printed) == len(_PRINTED):
            self.generated[name] = Credential(*printed)
        for known, credential in self.generated.items():
            output = output.replace(credential.key_id, f"${known}").replace(credential.secret, f"${known}-secret")
        return Seen(0, outputs.of_success(command, output.replace(self.url, "URL")), output)

    def _run_mc(self, words: list[str]) -> tuple[int, str]:
        # Any word may be an alias, and mc ignores the variables that it does not need.
        aliases = {word.partition("/")[0] for word in words if re.fullmatch(r"\w+(/.*)?", word)}
        urls = {one: self.url.replace("//", f"//{':'.join(filter(None, self._credential(one)))}@") for one in aliases}
        done = subprocess.run(
            [self._mc, "--config-dir", str(self.work / "mc"), *words],
            cwd=self.work,
            env={"HOME": str(self.work)} | {f"MC_HOST_{alias}": url for alias, url in urls.items()},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=MC_TIMEOUT_S,
            check=False,
        )
        return done.returncode, done.stdout + done.stderr

    def _call(self, caller: str, text: str) -> tuple[int, str]:
        call = ast.parse(text, mode="eval").body
        assert isinstance(call, ast.Call), text
        named = {str(one.arg): ast.literal_eval(one.value) for one in call.keywords}
        if "policy_file" in named:
            named["policy_file"] = self.work / named["policy_file"]
        provider = StaticProvider(*self._credential(caller))
        with PoolManager(timeout=MC_TIMEOUT_S, retries=False) as pool:
            endpoint = self.url.removeprefix("http://")
            admin = MinioAdmin(endpoint=endpoint, credentials=provider, secure=False, http_client=pool)
            try:
                return 0, getattr(admin, ast.unparse(call.func))(*map(ast.literal_eval, call.args), **named)
            except (MinioAdminException, ValueError) as error:  # the latter, if it cannot unseal the answer
                return 1, str(error)

    def _assume_role(self, name: str, caller: str, policy_file: str = "") -> Seen:
        key_id, secret, token = self._credential(caller)
        signing = {"aws_access_key_id": key_id, "aws_secret_access_key": secret, "aws_session_token": token}
        policy = {"Policy": (self.work / policy_file).read_text()} if policy_file else {}
        with closing(Session().create_client("sts", "us-east-1", endpoint_url=self.url, **signing)) as sts:
            try:
                answer = sts.assume_role(RoleArn="arn:aws:iam:::role/unused", RoleSessionName="script", **policy)
            except ClientError as error:
                return Seen(1, None, str(error))
        fields = ("AccessKeyId", "SecretAccessKey", "SessionToken")
        self.generated[name] = Credential(*(answer["Credentials"][one] for one in fields))
        return Seen(0, None)

    def _probe(self, name: str) -> list[str]:
        with closing(Caller(self.url, *self._credential(name))) as caller:
            return allowed_requests(caller)
