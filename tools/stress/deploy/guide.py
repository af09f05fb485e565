"""The commands on a page of the manual. The checks run these, so a guide that goes wrong fails them."""

import re
import textwrap
from pathlib import Path

_FENCED = re.compile(r"```(\w*)\n(.*?)```", re.DOTALL)


class Guide:
    """A page of dynafs/docs/operating in a source tree."""

    def __init__(self, source: Path, name: str) -> None:
        self._name = name
        text = (source / "dynafs/docs/operating" / name).read_text()
        self._blocks = [textwrap.dedent(one).strip() for one in re.findall(r"(?<=\n\n)(?: {4}.*\n)+", text)]
        self._fenced: dict[str, str] = dict(reversed(_FENCED.findall(text)))
        lines = [line for one in self._blocks for line in re.sub(r"\\\n *", "", one).splitlines()]
        self._spans = [" ".join(span.split()) for span in re.findall(r"`([^`]+)`", _FENCED.sub("", text))]
        self._commands = lines + self._spans

    def has(self, words: str) -> bool:
        """Return whether a command has these words. The guide of an earlier commit may lack a step."""
        return any(words in command for command in self._commands)

    def block(self, words: str) -> str:
        """Return the first code block that has these words. Raises LookupError."""
        return self._first(self._blocks, words)

    def fenced(self, language: str) -> str:
        """Return the first fenced block in a language. Raises LookupError."""
        return self._fenced[language]

    def inline(self, words: str) -> str:
        """Return the first command in a sentence or table that has these words. Raises LookupError."""
        return self._first(self._spans, words)

    def command(self, words: str) -> str:
        """Return the first command that has these words, from a code block or else the text. Raises LookupError."""
        return self._first(self._commands, words)

    def _first(self, candidates: list[str], words: str) -> str:
        for one in candidates:
            if words in one:
                return one
        raise LookupError(f"{self._name} has no command with `{words}`")
