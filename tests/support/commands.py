"""The `dynafs` command as a real process, for nodes and client commands alike.

Most of a start goes into imports, so tests fork it from a process that has done them (`fork_server.py`). Tests of the
start and the end themselves and of process limits run the interpreter instead.
"""

import asyncio
import os
import shlex
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from tests.support import fork_client

#: The checkout that these tests belong to.
ROOT = Path(__file__).parents[2]
PIPE, STDOUT = subprocess.PIPE, subprocess.STDOUT
#: Variables that take effect before Python runs any code.
_READ_AT_START = ("LD_", "PYTHON", "LC_", "LANG", "TZ", "MALLOC_")


class ForkServer:
    """Forks commands while it is enabled, from one process for each checkout. Benchmarks leave it off, since forked
    nodes share memory."""

    def __init__(self):
        self._stack = None
        self._at_start = {}
        #: {checkout: the socket of its process}
        self._requests = {}

    @contextmanager
    def enabled(self):
        with ExitStack() as stack:
            self._stack, self._at_start = stack, _read_at_start(os.environ)
            try:
                yield
            finally:
                self._stack = None
                self._requests.clear()

    def can_fork(self, source, environment):
        if self._stack is None:
            return False
        # A test that upgrades an installation points its link at other code.
        may_change = source != ROOT and source.is_symlink()
        return not may_change and _read_at_start(environment) == self._environment_of(source)

    def fork(self, source, arguments, environment, descriptors, *, forks_children):
        requests = self._socket_of(source)
        for_children = [requests.fileno()] if forks_children and source == ROOT else []
        fork_client.request_fork(requests, arguments, environment, descriptors + for_children)

    def adopt(self, requests):
        """In a forked process, use the server that it came from."""
        self._stack, self._at_start, self._requests[ROOT] = ExitStack(), _read_at_start(os.environ), requests

    def shell_function(self):
        """Return a line that defines `dynafs` in a shell script, and the descriptor that the shell must inherit."""
        descriptor = self._socket_of(ROOT).fileno()
        client = shlex.join([sys.executable, "-IS", fork_client.__file__, str(descriptor)])
        return f'dynafs() {{ {client} "$@"; }}\n', descriptor

    def _socket_of(self, source):
        if source not in self._requests:
            self._requests[source] = self._start(source)
        return self._requests[source]

    def _environment_of(self, source):
        return self._at_start | {"PYTHONPATH": str(source)}

    def _start(self, source):
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        command = [sys.executable, "-P", str(Path(__file__).with_name("fork_server.py"))]
        environment = self._environment_of(source)
        with theirs:
            server = subprocess.Popen(command, stdin=theirs, stdout=subprocess.DEVNULL, env=environment, cwd="/")
        self._stack.enter_context(server)
        self._stack.enter_context(ours)
        # A process that a failed test has left behind still has this socket.
        self._stack.callback(ours.shutdown, socket.SHUT_WR)
        return ours


FORK_SERVER = ForkServer()


class ForkedProcess:
    """What tests use of `asyncio.subprocess.Process`, for a child of the fork server."""

    def __init__(self, pid, reports, pipes):
        self.pid, self.returncode = pid, None
        self._pipes = pipes
        self._ended = asyncio.create_task(self._watch(reports))

    async def _watch(self, reports):
        # To the end of the pipe, which closes it: a test that sees the exit code may end its event loop at once.
        self.returncode = int(await reports.read())

    async def wait(self):
        await asyncio.shield(self._ended)
        return self.returncode

    def send_signal(self, number):
        if self.returncode is not None:
            raise ProcessLookupError
        with suppress(ProcessLookupError):  # its exit code is on the way
            os.kill(self.pid, number)

    def terminate(self):
        self.send_signal(signal.SIGTERM)

    def kill(self):
        self.send_signal(signal.SIGKILL)

    async def communicate(self, data=None):
        stdin, *outputs = self._pipes
        found = await asyncio.gather(_write_all(stdin, data), *map(_read_all, outputs))
        await self.wait()
        return found[1], found[2]


async def start_command(
    *arguments,
    stdin=None,
    stdout,
    stderr,
    variables=(),
    source=ROOT,
    is_forked=True,
    forks_children=False,
    python=sys.executable,
):
    """Start `dynafs`. Streams: a file, PIPE (see `communicate`) or STDOUT. source: the checkout whose code runs.
    forks_children: see `forked_children.py`."""
    arguments, environment = [*map(str, arguments)], _environment(source) | dict(variables)
    if not (is_forked and python == sys.executable and FORK_SERVER.can_fork(source, environment)):
        return await asyncio.create_subprocess_exec(
            python, "-P", "-m", "dynafs", *arguments, stdin=stdin, stdout=stdout, stderr=stderr, env=environment
        )
    with ExitStack() as stack:
        ours, theirs = [], []
        for number, stream in enumerate((stdin, stdout, stderr, PIPE)):
            own = None
            if stream == PIPE:
                reading, writing = os.pipe()
                own, other = (reading, writing) if number else (writing, reading)
                stack.callback(os.close, other)
            elif stream == STDOUT:
                other = theirs[1]
            else:
                other = (stream or stack.enter_context(open(os.devnull, "r+b"))).fileno()
            ours.append(own)
            theirs.append(other)
        FORK_SERVER.fork(source, arguments, environment, theirs, forks_children=forks_children)
    reports = await _reader(ours.pop())
    return ForkedProcess(int(await reports.readline()), reports, ours)


def _environment(source):
    return {**os.environ, "PYTHONPATH": str(source)}


def _read_at_start(environment):
    return {name: value for name, value in environment.items() if name.startswith(_READ_AT_START)}


async def _reader(descriptor):
    reader, pipe = asyncio.StreamReader(), open(descriptor, "rb", 0)  # noqa: SIM115  closed at its end
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), pipe)
    return reader


async def _read_all(descriptor):
    return None if descriptor is None else await (await _reader(descriptor)).read()


async def _write_all(descriptor, data):
    def write():
        with suppress(BrokenPipeError), open(descriptor, "wb") as pipe:
            pipe.write(data or b"")

    if descriptor is not None:
        await asyncio.to_thread(write)
