"""Writers append to one Delta table at the same time. The argument is the table's URL."""

import os
import sys
from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
from deltalake import CommitProperties, DeltaTable, QueryBuilder, write_deltalake

WRITERS, COMMITS = 8, 5
#: Each commit competes with those of all others; by default, a writer gives up after 15 defeats.
PATIENT = CommitProperties(max_commit_retries=1000)


def append(url: str, writer: int) -> None:
    """Make the commits of one writer."""
    for number in range(COMMITS):
        row = pa.table({"writer": [writer], "number": [number]})
        write_deltalake(url, row, mode="append", commit_properties=PATIENT)


def main(url: str) -> None:
    """Check that every commit is there, once."""
    os.environ["AWS_ALLOW_HTTP"] = "true"
    write_deltalake(url, pa.schema([("writer", pa.int64()), ("number", pa.int64())]).empty_table())
    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(lambda writer: append(url, writer), range(WRITERS)))
    table = DeltaTable(url)
    rows = pa.table(QueryBuilder().register("rows", table).execute("SELECT writer, number FROM rows")).to_pylist()
    wanted = [{"writer": writer, "number": number} for writer in range(WRITERS) for number in range(COMMITS)]
    if table.version() != len(wanted) or sorted(rows, key=lambda row: tuple(row.values())) != wanted:
        sys.exit(f"version {table.version()} has {len(rows)} rows, not {len(wanted)}: {rows}")


if __name__ == "__main__":
    main(sys.argv[1])
