"""`python -m dynafs` is the `dynafs` command."""

import gc
import signal
import sys


def run() -> None:
    """Entry point of the `dynafs` script."""
    # Loading the rest of the program takes a while; Ctrl-C during that time ends the process without a traceback.
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    if sys.argv[1:2] in (["serve"], ["minio"]) and sys.platform == "linux":
        # Before the imports, so that a reload that races with the start does not stop the node.
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
    # Otherwise the garbage collector searches the modules while they load and at exit, which a short command notices.
    gc.disable()
    from dynafs.cli.command_table import ENTRIES, load  # noqa: PLC0415
    from dynafs.cli.main import run as run_loaded  # noqa: PLC0415

    # The value of an option may look like a command, too; then the parser loads the right one later.
    if name := next((word for word in sys.argv[1:] if word in ENTRIES), None):
        load(name)
    gc.freeze()
    gc.enable()
    run_loaded()


if __name__ == "__main__":
    run()
