"""mutmut's command, with a runner that collects the tests once instead of once for each mutant.

Starting pytest takes several times as long as the tests that kill a typical mutant. So the fork server stops its
pytest session just before the first test, and the process of each mutant resumes that session.
"""

from collections.abc import Generator, Iterable

import pytest
from greenlet import getcurrent, greenlet
from mutmut.__main__ import cli
from mutmut.runners.harness import PytestRunner
from mutmut.workers import isolation


class ResumingRunner(PytestRunner):  # type: ignore[misc]
    """Runs tests as usual, unless it has been warmed up."""

    _session: greenlet | None = None

    def warm_up(self) -> None:
        """Collect the tests, and pause."""
        self._session = greenlet(lambda: PytestRunner.run_tests(self, mutant_name=None, tests=[]))
        self._session.switch()

    def execute_pytest(self, params: list[str], **options: object) -> int:
        """Run pytest, with the hook that pauses it during the warm-up."""
        if self._session is not None:
            options["plugins"] = [self]
        return int(super().execute_pytest(params, **options))

    def run_tests(self, *, mutant_name: str | None, tests: Iterable[str]) -> int:
        """Return pytest's exit code for these tests."""
        if self._session is None:
            return int(super().run_tests(mutant_name=mutant_name, tests=tests))
        return int(self._session.switch(list(tests)))

    @pytest.hookimpl(wrapper=True)
    def pytest_runtestloop(self, session: pytest.Session) -> Generator[None, object, object]:
        """Wait for the names of a mutant's tests, and leave out the others."""
        names = getcurrent().parent.switch()
        by_name = {item.nodeid: item for item in session.items}
        session.items = _by_module([by_name[name] for name in names])
        return (yield)


def _by_module(items: list[pytest.Item]) -> list[pytest.Item]:
    """Keep mutmut's order, the fastest first, except that the tests which share a module's nodes run in a row."""
    modules = list(dict.fromkeys(item.path for item in items))
    return sorted(items, key=lambda item: (modules.index(item.path), _runs_in_module_loop(item)))


def _runs_in_module_loop(item: pytest.Item) -> bool:
    return any(mark.kwargs.get("loop_scope") == "module" for mark in item.iter_markers("asyncio"))


if __name__ == "__main__":
    isolation.PytestRunner = ResumingRunner
    cli()
