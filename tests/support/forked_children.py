"""Lets a forked `dynafs serve` use the fork server, too: for the nodes of a machine, and for the check before a
restart. These are then children of the server instead of its own."""

import asyncio
import os
import select
import signal
import subprocess
from contextlib import suppress

from dynafs.launch.interpreter import own_command
from tests.support.commands import FORK_SERVER, start_command
from tests.support.fork_client import request_fork

_PREFIX = own_command()


class ForkedNode:
    """What the supervisor uses of `subprocess.Popen`."""

    def __init__(self, requests, arguments, stdin, environment):
        reading, writing = os.pipe()
        self._reports, self._code = open(reading, "rb", 0), None  # noqa: SIM115  closed at its end
        with open(os.devnull, "wb") as stdout, open(writing, "wb"):
            request_fork(requests, arguments, environment, [stdin, stdout.fileno(), 2, writing, requests.fileno()])
        self._pid = int(self._reports.readline())

    def poll(self):
        if self._code is None and select.select([self._reports], [], [], 0)[0]:
            with self._reports:
                self._code = int(self._reports.readline())
        return self._code

    def send_signal(self, number):
        if self.poll() is None:
            with suppress(ProcessLookupError):  # its exit code is on the way
                os.kill(self._pid, number)

    def terminate(self):
        self.send_signal(signal.SIGTERM)

    def kill(self):
        self.send_signal(signal.SIGKILL)


def install(requests):
    """requests: the socket of the fork server."""
    start_process, start_async_process = subprocess.Popen, asyncio.create_subprocess_exec

    def start_node(command, **options):
        if arguments := _own_arguments(command):
            return ForkedNode(requests, arguments, options["stdin"], options["env"])
        return start_process(command, **options)

    async def start_check(*command, **options):
        if arguments := _own_arguments(command):
            return await start_command(*arguments, stdout=options["stdout"], stderr=options["stderr"])
        return await start_async_process(*command, **options)

    FORK_SERVER.adopt(requests)
    subprocess.Popen, asyncio.create_subprocess_exec = start_node, start_check


def _own_arguments(command):
    return command[len(_PREFIX) :] if list(command[: len(_PREFIX)]) == _PREFIX else None
