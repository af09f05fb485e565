"""`python -m dynafs.cli.minio.mc` is the image's `mc`."""

import sys

from dynafs.cli.ending import run_command
from dynafs.cli.minio.mc.commands import main

if __name__ == "__main__":
    run_command(lambda: main(sys.argv[1:]))
