"""The pytest plugin of a mutant's run."""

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
