"""Conditional writes of obstore: create, update, and copy if there is no such file. The argument is a bucket."""

import os
import sys
from collections.abc import Callable

import obstore
from obstore.exceptions import AlreadyExistsError, PreconditionError
from obstore.store import S3Store


def expect(error: type[Exception], action: Callable[[], object]) -> None:
    """Exit unless an action fails with this error."""
    try:
        action()
    except error:
        return
    sys.exit(f"there was no {error.__name__}")


def main(bucket: str) -> None:
    """Each condition once when it holds, and once when it does not."""
    allow_http = os.environ["AWS_ENDPOINT_URL"].startswith("http:")
    store = S3Store(bucket, copy_if_not_exists="multipart", client_options={"allow_http": allow_http})
    first = obstore.put(store, "file", b"1", mode="create")
    expect(AlreadyExistsError, lambda: obstore.put(store, "file", b"2", mode="create"))
    obstore.put(store, "file", b"2", mode={"e_tag": first["e_tag"]})
    expect(PreconditionError, lambda: obstore.put(store, "file", b"3", mode={"e_tag": first["e_tag"]}))
    obstore.copy(store, "file", "copy", overwrite=False)
    obstore.put(store, "file", b"4")
    expect(AlreadyExistsError, lambda: obstore.copy(store, "file", "copy", overwrite=False))
    if (found := obstore.get(store, "copy").bytes()) != b"2":
        sys.exit(f"the copy has {bytes(found)!r}")


if __name__ == "__main__":
    main(sys.argv[1])
