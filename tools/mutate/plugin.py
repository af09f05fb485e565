"""The pytest plugin of a mutant's run."""

import sys
from functools import cache
from typing import Any

import pytest
from hypothesis import Phase, settings


@pytest.hookimpl(trylast=True)
def pytest_configure() -> None:
    """Give properties as many examples as every day. Nobody reads a failing one, so it is neither shrunk nor kept."""
    from tests.support.tiers import EVERYDAY_EXAMPLES  # noqa: PLC0415  pytest must be the first to import it

    phases = (Phase.explicit, Phase.generate)
    settings.register_profile(
        "mutants", max_examples=EVERYDAY_EXAMPLES, phases=phases, database=None, report_multiple_bugs=False
    )
    settings.load_profile("mutants")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup() -> None:
    """Empty the product's caches. A cached result would hide a mutant, and that the test depends on its function."""
    for function in _cached_functions():
        function.cache_clear()


def pytest_collection_finish() -> None:
    """Search for the caches once, before the processes of the mutants are forked."""
    _cached_functions()


@cache
def _cached_functions() -> list[Any]:
    modules = [module for name, module in sys.modules.items() if name.startswith("dynafs.")]
    values = [value for module in modules for value in vars(module).values()]
    values += [value for one in values if isinstance(one, type) for value in vars(one).values()]
    return [value for value in values if isinstance(value, type(_cached_functions))]
