"""The suites that fsspec has for all filesystems, without what is in `edge_cases`."""

from fsspec.tests.abstract import AbstractCopyTests, AbstractGetTests, AbstractPutTests
from fsspec.tests.abstract.open import AbstractOpenTests
from fsspec.tests.abstract.pipe import AbstractPipeTests

from tests.support.fsspec_suites import Fixtures


class TestCopy(Fixtures, AbstractCopyTests):
    test_copy_glob_edge_cases = None


class TestGet(Fixtures, AbstractGetTests):
    test_get_glob_edge_cases = None


class TestPut(Fixtures, AbstractPutTests):
    test_put_glob_edge_cases = None


class TestOpen(Fixtures, AbstractOpenTests):
    pass


class TestPipe(Fixtures, AbstractPipeTests):
    pass
