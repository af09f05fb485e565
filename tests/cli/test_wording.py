"""Help uses the words of the guides: object, replica and permission."""

import re

from tools.reference.commands import commands_page

#: Commands whose help is about local files.
ON_LOCAL_FILES = {"put", "get", "sync", "serve", "apply", "export", "encryption new-key"}
OTHER_MEANINGS = re.compile(
    r"`[^`]*`|--[\w-]+|(local|settings|segment) files?|file.(system|acls)|stage copies|are right"
)


def test_help_says_object_replica_and_permission() -> None:
    found = []
    for section in commands_page().split("\n## `dynafs ")[1:]:
        command, _, text = section.partition("`")
        for line in text.splitlines():
            is_local = command in ON_LOCAL_FILES or "FILE" in line
            old_words = "copies|(single|one|only) copy|rights?" + ("" if is_local else "|files?")
            prose = OTHER_MEANINGS.sub("", re.sub(r"\b[A-Z]{2,}\b", "", line).lower())
            if re.search(rf"\b({old_words})\b", prose):
                found.append(f"{command}: {line}")
    assert found == []
