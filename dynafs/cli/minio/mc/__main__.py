"""`python -m dynafs.cli.minio.mc` is the image's `mc`."""

import signal
import sys

from dynafs.cli.minio.mc.commands import main

if __name__ == "__main__":
    # The first process of a container gets only the signals that it handles.
    for ending in (signal.SIGINT, signal.SIGTERM):
        signal.signal(ending, lambda number, _: sys.exit(128 + number))
    try:
        main(sys.argv[1:])
    except OSError as error:
        sys.exit(f"mc: {error}")
