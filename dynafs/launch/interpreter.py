"""The command line and environment that start dynafs again, with the same code."""

import os
import sys
from pathlib import Path

import dynafs


def own_command(*arguments: str) -> list[str]:
    """Return the command line that runs dynafs with these arguments."""
    # Without -P, Python searches the working directory first: a folder named dynafs there would run instead.
    return [sys.executable, "-P", "-m", "dynafs", *arguments]


def own_environment() -> dict[str, str]:
    """Return the environment for `own_command`.

    Python finds a checkout that is not installed through the working directory (`python -m dynafs` inside it). The
    absolute path of the checkout replaces that.
    """
    root = str(Path(dynafs.__file__).parents[1])
    if sys.flags.safe_path or root in map(os.path.abspath, sys.path[1:]):
        return dict(os.environ)
    paths = [root, *filter(None, [os.environ.get("PYTHONPATH")])]
    return {**os.environ, "PYTHONPATH": os.pathsep.join(paths)}
