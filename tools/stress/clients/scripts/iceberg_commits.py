"""Writers append to one Iceberg table at the same time. The argument is the URL of a folder for it."""

import os
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
from pyiceberg.catalog.sql import SqlCatalog
from pyiceberg.exceptions import CommitFailedException

WRITERS, COMMITS = 4, 5


def connect(database: str, url: str) -> SqlCatalog:
    """Return a catalog for one writer."""
    return SqlCatalog("test", uri=database, warehouse=url, **{"s3.endpoint": os.environ["AWS_ENDPOINT_URL"]})


def append(catalog: SqlCatalog, writer: int) -> None:
    """Make the commits of one writer, each again while others are faster."""
    for number in range(COMMITS):
        while True:
            try:
                catalog.load_table("test.rows").append(pa.table({"writer": [writer], "number": [number]}))
                break
            except CommitFailedException:
                continue


def main(url: str) -> None:
    """Check that every commit is there, once."""
    with tempfile.TemporaryDirectory() as folder:
        database = f"sqlite:///{folder}/catalog.db"
        catalog = connect(database, url)
        catalog.create_namespace("test")
        fields = [("writer", pa.int64()), ("number", pa.int64())]
        catalog.create_table("test.rows", schema=pa.schema(fields))
        with ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(lambda writer: append(connect(database, url), writer), range(WRITERS)))
        rows = catalog.load_table("test.rows").scan().to_arrow().to_pylist()
    wanted = [{"writer": writer, "number": number} for writer in range(WRITERS) for number in range(COMMITS)]
    if sorted(rows, key=lambda row: tuple(row.values())) != wanted:
        sys.exit(f"the table has {len(rows)} rows, not {len(wanted)}: {rows}")


if __name__ == "__main__":
    main(sys.argv[1])
