"""Typer's test runner, which here builds the tree of commands once instead of for each call."""

from functools import cache

import typer.testing
from typer.testing import CliRunner

__all__ = ["CliRunner"]

typer.testing._get_command = cache(typer.testing._get_command)
