"""Routine headers skip the checks of options, so no check may concern one."""

import pytest
from msgspec.structs import replace
from multidict import CIMultiDict

from dynafs.http.s3.call import attributes_of
from dynafs.http.s3.header_names import ROUTINE
from dynafs.http.s3.hosts import BucketHosts
from dynafs.http.s3.parsing import parse_request
from dynafs.http.s3.router import OPERATIONS
from dynafs.http.s3.unsupported import check_supported, check_write

pytestmark = pytest.mark.everyday


def test_routine_headers_are_neither_refused_nor_stored() -> None:
    request = parse_request("PUT", "/bucket/file", CIMultiDict(dict.fromkeys(ROUTINE, "x")), BucketHosts())
    assert not request.options
    as_options = replace(request, names=request.names._replace(options=tuple(ROUTINE)))
    for operation in OPERATIONS.values():
        check_supported(as_options, operation.name, "")
    check_write(request.headers)
    attributes = attributes_of(request.headers)
    assert attributes.metadata == attributes.header_fields == {}


def test_options_include_unknown_repeated_and_hoisted_headers() -> None:
    headers = CIMultiDict([("Host", "h"), ("X-New", "1"), ("Cache-Control", "a"), ("cache-control", "b")])
    options = parse_request("PUT", "/bucket/file?X-Amz-Meta-A=c", headers, BucketHosts()).options
    assert [*options.items()] == [("x-new", "1"), ("cache-control", "a"), ("cache-control", "b"), ("x-amz-meta-a", "c")]


def test_lines_of_one_header_are_joined_as_the_signature_joins_them() -> None:
    for lines in (["a/k,2"], ["a/k", "2"]):
        headers = CIMultiDict([("x-amz-copy-source", line) for line in lines])
        assert parse_request("PUT", "/bucket/file", headers, BucketHosts()).headers["X-Amz-Copy-Source"] == "a/k,2"
