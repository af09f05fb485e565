"""Fixtures for all tests: clusters of real nodes in this process, stores, an HTTP session, log events, randomness."""

import os
import random
import signal
from collections.abc import AsyncIterator, Callable, Iterator
from itertools import count, groupby
from pathlib import Path

import hypothesis.core
import pytest
import pytest_asyncio
import structlog
from aiohttp import ClientSession
from hypothesis import settings as hypothesis_settings

from dynafs.system import tame_garbage_collector
from dynafs.wire.handshake import WIRE_VERSION
from tests.support import stalls
from tests.support.commands import FORK_SERVER
from tests.support.disks import box, posix_box
from tests.support.local_cluster import SECRET, LocalCluster
from tests.support.other_stores import aws_profiles, garage, garage_server, minio, minio_server
from tests.support.ports import free_port
from tests.support.tiers import group_of, is_slow

__all__ = [
    "SECRET", "LocalCluster", "aws_profiles", "box", "free_port", "garage", "garage_server", "minio", "minio_server",
    "posix_box",
]  # fmt: skip

_bucket_numbers = count()

# No test may fail because the machine is busy.
hypothesis_settings.register_profile(
    "dynafs", deadline=None, print_blob=True, suppress_health_check=[hypothesis.HealthCheck.too_slow]
)
hypothesis_settings.load_profile("dynafs")

# A shell starts background jobs with this signal ignored, and the commands that tests interrupt would inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--thorough", action="store_true", help="Run the simulator and the model with more seeds.")
    parser.addoption("--everyday", action="store_true", help="Leave out slow tests, unless a path is given.")
    parser.addoption("--stalls", action="store_true", help="Delay disks, peers and jobs at random, to expose races.")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("stalls"):
        os.environ[stalls.VARIABLE] = "1"
        stalls.install()


@pytest.fixture
def effort(pytestconfig: pytest.Config) -> int:
    """Return the factor by which a randomized test multiplies its seeds."""
    return 3 if pytestconfig.getoption("thorough") else 1


def run_seed(config: pytest.Config) -> int:
    """Return the one seed behind the order of tests, the `rng` fixture and Hypothesis."""
    return config.getoption("randomly_seed", 0)


def pytest_sessionstart(session: pytest.Session) -> None:
    if session.config.getoption("hypothesis_seed") is None:
        hypothesis.core.global_force_seed = run_seed(session.config)


def pytest_itemcollected(item: pytest.Item) -> None:
    if is_slow(item):
        item.add_marker(pytest.mark.slow)
    if group := group_of(item):
        item.add_marker(pytest.mark.xdist_group(group))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("everyday") and config.args_source is not pytest.Config.ArgsSource.ARGS:
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("slow")])
        items[:] = [item for item in items if not item.get_closest_marker("slow")]
    # Tests that share a module's nodes run in a row: during other tests, those nodes stand still.
    modules = [sorted(tests, key=runs_in_module_loop) for _, tests in groupby(items, lambda item: item.path)]
    items[:] = [item for tests in modules for item in tests]


def pytest_collection_finish() -> None:
    """Collect garbage as a node does: each full collection would otherwise search thousands of collected tests."""
    tame_garbage_collector()


def pytest_terminal_summary(terminalreporter, exitstatus: int, config: pytest.Config) -> None:
    if exitstatus == pytest.ExitCode.TESTS_FAILED:
        terminalreporter.write_line(f"to repeat this run, add --randomly-seed={run_seed(config)}")


@pytest.fixture(scope="session", autouse=True)
def _commands_are_forked() -> Iterator[None]:
    with FORK_SERVER.enabled():
        yield


@pytest.fixture
async def make_cluster(tmp_path: Path) -> AsyncIterator[Callable[..., LocalCluster]]:
    """Return a function that creates clusters, which are stopped after the test."""
    made: list[LocalCluster] = []

    def make(**changes: object) -> LocalCluster:
        made.append(LocalCluster(tmp_path / f"cluster{len(made)}", **changes))
        return made[-1]

    yield make
    for cluster in made:
        await cluster.stop()


def runs_in_module_loop(item: pytest.Item) -> bool:
    return any(mark.kwargs.get("loop_scope") == "module" for mark in item.iter_markers("asyncio"))


@pytest.fixture
def cluster(request: pytest.FixtureRequest) -> LocalCluster:
    """Return a running cluster of three nodes, n=3 r=2 w=2: the test's own, unless it is marked `shares_cluster`."""
    return request.getfixturevalue("_shared_cluster" if runs_in_module_loop(request.node) else "_own_cluster")


@pytest.fixture
async def _own_cluster(make_cluster: Callable[..., LocalCluster]) -> LocalCluster:
    made = make_cluster()
    await made.start()
    return made


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def _shared_cluster(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[LocalCluster]:
    made = LocalCluster(tmp_path_factory.mktemp("shared"))
    await made.start()
    yield made
    await made.stop()


@pytest.fixture
def admits_wire_4(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let nodes of this process connect to those of wire version 4, to reach the code that remains for them."""
    monkeypatch.setattr("dynafs.wire.handshake.VERSIONS_APART_MAX", WIRE_VERSION - 4)


@pytest.fixture
def own_bucket() -> str:
    """Return the name of a bucket that does not exist yet."""
    return f"own-{next(_bucket_numbers)}"


@pytest.fixture
def session(request: pytest.FixtureRequest) -> ClientSession:
    """Return an HTTP session in the test's event loop."""
    return request.getfixturevalue("_module_session" if runs_in_module_loop(request.node) else "_session")


@pytest.fixture
async def _session() -> AsyncIterator[ClientSession]:
    async with ClientSession(auto_decompress=False) as opened:
        yield opened


@pytest_asyncio.fixture(loop_scope="module")
async def _module_session() -> AsyncIterator[ClientSession]:
    async with ClientSession(auto_decompress=False) as opened:
        yield opened


@pytest.fixture(autouse=True)
def _logs_as_at_first() -> None:
    """Undo the log settings of an earlier test or simulation, which may drop debug events."""
    structlog.reset_defaults()
    # The default renderer takes most of a second to draw one traceback.
    renderer = structlog.dev.ConsoleRenderer(colors=False, exception_formatter=structlog.dev.plain_traceback)
    structlog.configure(processors=[*structlog.get_config()["processors"][:-1], renderer])


@pytest.fixture
def events() -> list[dict[str, object]]:
    """Return a live list of the test's log events."""
    with structlog.testing.capture_logs() as captured:
        yield captured


@pytest.fixture
def rng(request: pytest.FixtureRequest) -> random.Random:
    """Return a source of randomness that depends only on the seed of the run and the name of the test."""
    # Not the node id, to which xdist adds the group.
    return random.Random(f"{run_seed(request.config)} {request.path.name} {request.node.name}")
