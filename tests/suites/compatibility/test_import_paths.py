"""The modules of the releases before each regrouping can be imported by the names that they had."""

import subprocess
import sys

import pytest

from tests.support.commands import ROOT
from tests.support.releases import release

#: Internal modules whose job has ended: the flattening of MinIO's policies, and most of the imitation of mc.
REMOVED = {f"dynafs.cli.minio.{one}" for one in ("intersection", "mc.anonymous", "mc.listing", "mc.store", "mc.usage")}
ALL_MODULES = """
import importlib, sys
for name in sys.argv[1:]:
    module = importlib.import_module(name)
    assert sys.modules[module.__name__] is module and module.__spec__.name == module.__name__, name
loaded = {module for name, module in sys.modules.items() if name.startswith("dynafs")}
assert len({module.__file__ for module in loaded}) == len(loaded), "a file was loaded twice"
"""
EACH_FORM = """
import importlib.util, pickle
import dynafs.core.files.name as present
import dynafs
assert dynafs.files.name is present
import dynafs.files.name as former
from dynafs.files import FileName, name
assert former is name is present and FileName is present.FileName
assert pickle.loads(b"cdynafs.files.name\\nFileName\\n.") is FileName
from dynafs import quorum
assert quorum is dynafs.core.quorum
assert importlib.util.find_spec("dynafs.files.missing") is None and not hasattr(dynafs, "missing")
"""


def run(program, *arguments):
    command = [sys.executable, "-W", "error", "-c", program, *arguments]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("commit", ["c141c994", "df8fcf46"])
def test_every_former_name_gives_the_present_module(commit, tmp_path):
    old = release(commit, tmp_path)
    names = [".".join(path.relative_to(old).with_suffix("").parts) for path in sorted(old.glob("dynafs/**/*.py"))]
    kept = (name for name in names if not name.startswith("dynafs.sim.") and name not in REMOVED)
    run(ALL_MODULES, *(name.removesuffix(".__init__") for name in kept))


@pytest.mark.everyday
def test_each_form_of_import_takes_a_former_name():
    run(EACH_FORM)
