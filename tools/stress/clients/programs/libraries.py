"""Libraries that programs are written with: the AWS SDK for JavaScript, and MinIO's for JavaScript and Python.

Python's libraries for data are in a module of their own.
"""

import shutil
from pathlib import Path

from tools.stress.clients.client import Client
from tools.stress.clients.matrix import Commands, endurance_of, test_of
from tools.stress.clients.shell import Shell

SCRIPTS = Path(__file__).parents[1] / "scripts"


class Library:
    """A library, and the script that gives it the commands of the test."""

    def __init__(self, runner: str, script: str, page: str = "") -> None:
        """page: with examples for `runner`."""
        self._commands = Commands(
            make=f"{runner} {script} make {{bucket}}",
            put=f"{runner} {script} put {{bucket}} {{key}} {{file}}",
            get=f"{runner} {script} get {{bucket}} {{key}} {{file}}",
            put_folder=f"{runner} {script} putFolder {{bucket}} {{folder}}",
            get_folder=f"{runner} {script} getFolder {{bucket}} {{folder}}",
            copy_folder=f"{runner} {script} copyFolder {{bucket}}",
            show=f"{runner} {script} show {{bucket}}",
            clear=f"{runner} {script} clear {{bucket}}",
            remove=f"{runner} {script} remove {{bucket}}",
        )
        self._page, self._runner = page, runner

    def test(self, shell: Shell) -> None:
        """The matrix, then the program on the page."""
        self._copy_scripts(shell)
        test_of(self._commands)(shell)
        if not self._page:
            return
        output = shell.run_program(self._page, self._runner)
        if "X-Amz-Signature" in output:
            shell.check_link(output)

    def endure(self, shell: Shell) -> None:
        """The folders of the matrix."""
        self._copy_scripts(shell)
        endurance_of(self._commands)(shell)

    def _copy_scripts(self, shell: Shell) -> None:
        """Put the scripts beside the installed libraries, where Node looks for them."""
        shutil.copytree(SCRIPTS, shell.work, dirs_exist_ok=True)


AWS_SDK = Library("node", "aws_sdk.mjs", "javascript")
MINIO_JS = Library("node", "minio.mjs", "minio-javascript")
MINIO_PY = Library("python", "minio_files.py", "minio-python")
CLIENTS = (
    Client("aws-sdk-js", AWS_SDK.test, AWS_SDK.endure, npm=("@aws-sdk/client-s3@3", "@aws-sdk/lib-storage@3")),
    Client("minio-js", MINIO_JS.test, MINIO_JS.endure, is_patient=False, npm=("minio@8",)),
    Client("minio-py", MINIO_PY.test, MINIO_PY.endure, is_patient=False, pypi=("minio>=7.2,<8",)),
)
