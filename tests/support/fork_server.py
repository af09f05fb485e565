"""A process that has imported dynafs, and forks the `dynafs` command on request. `commands.py` is its client.

A request is one packet on standard input: arguments, environment and working directory as JSON, with four descriptors:
the command's standard streams, and a pipe that gets its process id and later its exit code, a line each. A
command may get a fifth, on which it sends requests of its own.

The dynafs is that of PYTHONPATH, which may be an earlier release.
"""

import atexit
import ctypes
import gc
import importlib
import json
import os
import runpy
import signal
import socket
import struct
import sys
import threading
from contextlib import suppress
from pathlib import Path

REQUEST_BYTES_MAX = 1 << 20
#: See `networks.py`.
NAMESPACES_VARIABLE = "TEST_NAMESPACES_OF"
#: If it is set, owners and modes apply to the command, and to all that it starts, even if the tests run as root.
UNPRIVILEGED_VARIABLE = "TEST_UNPRIVILEGED"
CAPABILITY_VERSION, PR_SET_NO_NEW_PRIVS = 0x20080522, 38
SOURCE = Path(os.environ["PYTHONPATH"])
#: An earlier release runs as it was released: these modules know only the code of this checkout.
IS_THIS_CHECKOUT = Path(__file__).parents[2] == SOURCE

if IS_THIS_CHECKOUT:
    from tests.support import forked_children, patience, stalls, warm_start


def has_module(name):
    return (SOURCE / f"{name.replace('.', '/')}.py").exists()


def preload():
    for name in filter(
        has_module, ("dynafs.cli.main", "dynafs.node", "dynafs.cli.nodes.serving", "dynafs.launch.serving")
    ):
        importlib.import_module(name)
    if has_module("dynafs.cli.command_table"):
        table = importlib.import_module("dynafs.cli.command_table")
        for name in table.ENTRIES:
            table.load(name)
    if IS_THIS_CHECKOUT:
        warm_start.warm_up()
    # The command looks at its terminal and environment as it is imported, so each process imports that part itself.
    for name in [name for name in sys.modules if f"{name}.".startswith("dynafs.cli.")]:
        del sys.modules[name]
    gc.freeze()


def enter_namespaces(pid):
    for kind in ("net", "mnt"):
        with open(f"/proc/{pid}/ns/{kind}", "rb") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0):
                raise OSError(ctypes.get_errno(), f"cannot enter the {kind} namespace of {pid}")


def drop_capabilities():
    libc = ctypes.CDLL(None)
    assert not libc.prctl(PR_SET_NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0)))
    assert not libc.capset(struct.pack("Ii", CAPABILITY_VERSION, 0), bytes(24))


def reap(*_):
    """Wait for the children that have ended. If the kernel discarded them, their processor time would count nowhere."""
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def serve():
    """Fork for each request. Return the request in the new process; exit when the client has gone."""
    requests = socket.socket(fileno=os.dup(0))
    signal.signal(signal.SIGCHLD, reap)
    while True:
        request, descriptors, _, _ = socket.recv_fds(requests, REQUEST_BYTES_MAX, 5)
        if not request:
            sys.exit()
        if not os.fork():
            requests.close()
            fork_and_watch(*descriptors[:4])
            return *json.loads(request), descriptors[4:]
        for one in descriptors:
            os.close(one)


def fork_and_watch(*descriptors):
    """Return in a new process that has the streams. This one waits for it, since only a parent learns an exit code."""
    *streams, pipe = descriptors
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    pid = os.fork()
    for number, stream in enumerate(streams):
        if not pid:
            os.dup2(stream, number)
        os.close(stream)
    if pid:
        report(pipe, pid)
        report(pipe, os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
        os._exit(0)
    os.close(pipe)


def report(pipe, number):
    with suppress(BrokenPipeError):  # the test has ended
        os.write(pipe, b"%d\n" % number)


def exit_early(code):
    """End as the interpreter does, but leave the modules standing: to free them would copy all inherited memory, which
    costs more than most commands. If output cannot be written, return, so that the interpreter reports it."""
    threading._shutdown()
    atexit._run_exitfuncs()
    with suppress(OSError, ValueError):
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(code)


def main():
    # Ctrl-C is for the tests, which still need the exit codes of the nodes that they stop.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    gc.disable()
    preload()
    gc.enable()
    arguments, environment, directory, for_children = serve()
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if holder := environment.get(NAMESPACES_VARIABLE):
        enter_namespaces(holder)
    if UNPRIVILEGED_VARIABLE in environment:
        drop_capabilities()
    os.chdir(directory)
    os.environ.clear()
    os.environ.update(environment)
    if IS_THIS_CHECKOUT and stalls.VARIABLE in environment:
        stalls.install()
    if IS_THIS_CHECKOUT and patience.VARIABLE in environment:
        patience.install()
    sys.argv[:] = ["dynafs", *arguments]
    # The old objects remember what kind of file they were opened on.
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        stream = open(number, "w" if number else "r", buffering=1, closefd=False)  # noqa: SIM115
        setattr(sys, name, stream)
        setattr(sys, f"__{name}__", stream)
    for descriptor in for_children:
        os.set_inheritable(descriptor, False)
        forked_children.install(socket.socket(fileno=descriptor))
    try:
        runpy.run_module("dynafs", run_name="__main__")
    except SystemExit as ending:
        if isinstance(ending.code, int | None):
            exit_early(ending.code or 0)
        raise
    exit_early(0)


if __name__ == "__main__":
    main()
