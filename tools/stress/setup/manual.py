"""An operator who types the commands of cluster.md, replace-a-disk.md and deployment.md."""

import re
from collections.abc import Mapping, Sequence

from tools.checkout import ROOT
from tools.stress.progress import print_step
from tools.stress.setup.hosts import Host

PAGES = [
    ROOT / "dynafs/docs" / name
    for name in ("operating/cluster.md", "operating/replace-a-disk.md", "reference/deployment.md")
]


def commands_under(heading: str) -> list[str]:
    """Return the command lines of one section."""
    section = "".join(page.read_text() for page in PAGES).partition(f"# {heading}\n")[2].partition("\n#")[0]
    lines: list[str] = re.findall(r"^    (\S.*)$", section, re.MULTILINE)
    if not lines:
        raise SystemExit(f"FAILED: the manual has no commands under {heading!r}")
    return lines


class Operator:
    """Runs each line on the host that its comment names, by default `a`, and pastes the latest join token."""

    def __init__(self, hosts: Mapping[str, Host]) -> None:
        self._hosts, self._token = hosts, ""
        #: {host: the command that started its node}
        self.started_with: dict[str, str] = {}

    def follow(self, heading: str) -> None:
        """Run the commands of one section."""
        self.type(commands_under(heading))

    def type(self, lines: Sequence[str]) -> None:
        """Run command lines."""
        for line in lines:
            command, _, name = map(str.strip, line.partition("# on "))
            host = self._hosts[name or "a"]
            print_step(f"{host.name}$ {command}")
            if command.startswith("export "):
                variable, _, value = command.removeprefix("export ").partition("=")
                host.environment[variable] = value
            elif command.startswith(("dynafs serve", "dynafs dev")):
                self.started_with[host.name] = command.replace("TOKEN", self._token)
                host.serve(self.started_with[host.name])
            elif command.startswith("dynafs join-token"):
                self._token = host.run(command).strip()
            else:
                host.run(command)
