"""Commands and options of aws and mc that dynafs does not have, and what to use for them."""

import re

_UNKNOWN = re.compile(r"No such (?:option|command):? '?([\w-]+)")
#: {words that mean the same: advice}; an option that depends on its command is written as COMMAND:OPTION.
_ADVICE = {
    "s3 s3api": "leave out s3, as in: dynafs ls s3://BUCKET",
    "presign": "dynafs share prints a link",
    "pipe": "dynafs put - BUCKET/PATH uploads standard input",
    "find": "dynafs ls -r lists all files",
    "head": "dynafs cat prints a file",
    "ilm": "see dynafs lifecycle",
    "undo": "see dynafs restore",
    "anonymous": "see dynafs public, and dynafs key allow anonymous",
    "alias configure --profile --region": "choose the node with --url and --token, or on its machine with --data",
    "--endpoint-url": "use --url, with the port of the console rather than that of S3",
    "--ca-bundle": "use --ca",
    "-R": "use -r",
    "--rewind": "use --at",
    "--expires-in --expire": "write a duration with its unit, as in --expires 1h",
    "--include --exclude": "dynafs has no filters; aws and rclone have, and work through the S3 port",
    "ls:--summarize": "dynafs du -s adds up a folder",
    "rm:--force rm:-f": "with --yes, rm does not ask",
    "rb:--force rb:-f": "empty the bucket first: dynafs rm -r BUCKET, with --all-versions if it is versioned",
    "mb:--with-versioning mb:--with-lock": "make the bucket, then see dynafs versioning and dynafs object-lock",
    "sync:--remove mirror:--remove": "use --delete",
    "sync:--recursive sync:-r": "sync always takes whole folders",
}


def advice_for(command: str, problem: str) -> list[str]:
    """Return lines to add to a usage error of typer. command: the last word of the command that reports it."""
    unknown = _UNKNOWN.match(problem)
    wanted = {unknown[1], f"{command}:{unknown[1]}"} if unknown else set()
    return [advice for words, advice in _ADVICE.items() if wanted.intersection(words.split())]
