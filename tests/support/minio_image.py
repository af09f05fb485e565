"""The scripts of the Dockerfile's target minio, outside a container."""

import os
import subprocess
import sys
from pathlib import Path

from tests.support.other_stores import _program
from tests.support.ports import free_port

SCRIPTS = Path(__file__).parents[2] / "configs/minio-image"


class Image:
    """The scripts, beside stand-ins for the programs that would start a node, wait, or see other tests' nodes."""

    def __init__(self, folder):
        self.folder, self.programs, self.data = folder, folder / "bin", folder / "data"
        self.programs.mkdir()
        self.replace("dynafs", 'printf "%s\\n" "$PPID" "$@"; exit 7')
        self.replace("sleep", "")
        self.replace("seq", "echo 1 2 3 4")
        self.replace("find", "")
        self.replace("python", f'exec "{sys.executable}" "$@"')
        self.variables = {"HOME": str(folder), "TMPDIR": str(folder)}

    def add_client(self):
        """Use the client that DYNAFS_MC_CLIENT names, such as Debian's, or else the installed one."""
        self.variables["DYNAFS_MC_CLIENT"] = os.environ.get("DYNAFS_MC_CLIENT") or _program("mc")

    def replace(self, program, script):
        (self.programs / program).write_text(f"#!/bin/sh\n{script}\n")
        (self.programs / program).chmod(0o755)

    def run(self, script, *arguments):
        variables = {"PATH": f"{self.programs}:{SCRIPTS}:{os.environ['PATH']}", "DYNAFS_DATA": str(self.data)}
        # Docker hands its own proxy to every container.
        variables["http_proxy"] = f"http://127.0.0.1:{free_port()}"
        command = [SCRIPTS / script, *arguments]
        # A new session has no terminal, like a container.
        options = {"cwd": self.folder, "stdin": subprocess.DEVNULL, "start_new_session": True, "timeout": 60}
        variables |= self.variables
        return subprocess.run(command, env=variables, capture_output=True, text=True, check=False, **options)
