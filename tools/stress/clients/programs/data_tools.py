"""Python's tools for data: boto3, filesystems, data frames, DuckDB, and tables that many programs write to."""

import shutil
import sys
from pathlib import Path
from secrets import token_hex

from tools.stress.clients.client import Client
from tools.stress.clients.programs.libraries import SCRIPTS, Library
from tools.stress.clients.shell import Shell

ROOT = Path(__file__).parents[4]
FRAMES = ("pandas>=3,<4", "pyarrow>=20")
#: The extension has to fit the version. DuckDB would download it.
DUCKDB = ("duckdb==1.5.5", "duckdb-extension-httpfs==1.5.5")
INSTALL_EXTENSION = """
import duckdb, duckdb_extension_httpfs, pathlib
(file,) = pathlib.Path(duckdb_extension_httpfs.__path__[0]).rglob("*.duckdb_extension")
duckdb.sql(f"INSTALL '{file}'")
"""

BOTO3 = Library("python", "boto3_files.py", "boto3")
S3FS = Library("python", "fsspec_files.py s3", "dataframes")
DYNAFS = Library("python", "fsspec_files.py dynafs", "../fsspec")
ARROW = Library("python", "pyarrow_files.py")
OBSTORE = Library("python", "obstore_files.py")


def test_obstore(shell: Shell) -> None:
    """The files of all clients, and conditions."""
    OBSTORE.test(shell)
    shell("python", "obstore_files.py", "make", "conditions")
    shell("python", "obstore_conditions.py", "conditions")


def test_dynafs(shell: Shell) -> None:
    """The files of all clients, and those suites of fsspec that take too long for the test suite."""
    DYNAFS.test(shell)
    if "AWS_CA_BUNDLE" in shell.environment:
        return  # the suites start their own node without TLS, so they would only run a second time
    shell(sys.executable, "-m", "pytest", "--quiet", f"--rootdir={ROOT}", str(ROOT / "tests/filesystem/edge_cases.py"))


def test_duckdb(shell: Shell) -> None:
    """Queries read and write files."""
    shell("python", "-c", INSTALL_EXTENSION)
    shell.run_program("duckdb")


class Tables:
    """A format of tables, to which several programs commit at the same time."""

    def __init__(self, script: str, page: str) -> None:
        self._script, self._page = script, page

    def test(self, shell: Shell) -> None:
        """No commit is lost; then the program on the page."""
        self.endure(shell)
        shell.run_program(self._page)

    def endure(self, shell: Shell) -> None:
        """Commits of several writers."""
        shutil.copytree(SCRIPTS, shell.work, dirs_exist_ok=True)
        bucket = f"commits-{token_hex(4)}"
        shell.make_bucket(bucket)
        shell("python", self._script, f"s3://{bucket}/table")


DELTA_LAKE = Tables("delta_commits.py", "delta-lake")
ICEBERG = Tables("iceberg_commits.py", "iceberg")
CLIENTS = (
    Client("boto3", BOTO3.test, BOTO3.endure, pypi=("boto3>=1.40,<2",)),
    Client("s3fs-py", S3FS.test, S3FS.endure, pypi=("s3fs>=2025.2", "polars>=1.30,<3", *FRAMES)),
    Client(
        "dynafs-fsspec",
        test_dynafs,
        DYNAFS.endure,
        is_patient=False,
        pypi=(f"{ROOT}[fsspec]", "duckdb>=1.4,<3", *FRAMES),
    ),
    Client("pyarrow", ARROW.test, ARROW.endure, is_patient=False, pypi=("pyarrow>=20",)),
    Client("obstore", test_obstore, OBSTORE.endure, is_patient=False, pypi=("obstore>=0.8,<1", "boto3>=1.40,<2")),
    Client("duckdb", test_duckdb, is_patient=False, pypi=DUCKDB),
    Client(
        "deltalake", DELTA_LAKE.test, DELTA_LAKE.endure, is_patient=False, pypi=("deltalake>=1.1,<2", "pyarrow>=20")
    ),
    Client("iceberg", ICEBERG.test, ICEBERG.endure, is_patient=False, pypi=("pyiceberg[sql-sqlite,pyarrow]>=0.10,<1",)),
)
