"""The hundred tests of patterns in the suites of fsspec, which take half a minute.

They are mostly about code of fsspec, so the test suite leaves them out. `tools/dev stress clients dynafs-fsspec` runs
them.
"""

from fsspec.tests.abstract import AbstractCopyTests, AbstractGetTests, AbstractPutTests

from tests.support.fsspec_suites import Fixtures


class TestPatterns(Fixtures):
    """Copies, downloads and uploads of files that match a pattern."""

    test_copy = AbstractCopyTests.test_copy_glob_edge_cases
    test_get = AbstractGetTests.test_get_glob_edge_cases
    test_put = AbstractPutTests.test_put_glob_edge_cases
