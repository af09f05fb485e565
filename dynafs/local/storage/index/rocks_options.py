"""How RocksDB is set up: its memory, the layout of its tables, and the pace of its background work."""

from pathlib import Path
from typing import Any

from rocksdict import BlockBasedIndexType, BlockBasedOptions, Cache, DBCompressionType, Options

from dynafs.local.storage.disk import FAMILIES
from dynafs.local.storage.open_files import open_tables_max

#: Has the options that can only be read from a file.
OPTIONS_DIRECTORY = Path(__file__).with_name("rocksdb")
#: A table is compacted if it has MARKS_PER_WINDOW deletion markers among any MARKS_WINDOW_ROWS consecutive rows, or if
#: they make up MARKS_SHARE of all its rows.
MARKS_WINDOW_ROWS = 1024
MARKS_PER_WINDOW = 256
MARKS_SHARE = 0.25


def index_options(cache_size_bytes: int, write_buffer_size_bytes: int, disk_bytes: int) -> tuple[Any, dict[str, Any]]:
    """Return the options of the database, and {column family: its options}.

    disk_bytes: the size of the file system.
    """
    # The LRU cache is split into shards of 512 KiB, too small for the whole filters that older tables have.
    # An estimated entry size of 0 allows blocks of any size.
    cache = Cache.new_hyper_clock_cache(cache_size_bytes, 0)
    options, _ = Options.load_latest(str(OPTIONS_DIRECTORY))
    _set_family(options, cache, disk_bytes)
    options.create_if_missing(create_if_missing=True)
    options.create_missing_column_families(create_missing_cfs=True)
    options.set_db_write_buffer_size(write_buffer_size_bytes)
    options.set_max_total_wal_size(8 * write_buffer_size_bytes)
    options.set_keep_log_file_num(4)
    # By default, statistics go to the LOG file every ten minutes, which keeps an idle disk from spinning down.
    options.set_stats_dump_period_sec(0)
    options.set_max_open_files(open_tables_max())
    # Otherwise the last reader of a compacted table deletes it, and holds the interpreter lock meanwhile.
    options.set_avoid_unnecessary_blocking_io(True)
    families = {name: Options(raw_mode=True) for name in FAMILIES}
    for family in families.values():
        _set_family(family, cache, disk_bytes)
    return options, families


def table_size_bytes(disk_bytes: int) -> int:
    """Return the size of the tables that compaction writes."""
    return min(64 << 20, disk_bytes // 128)


def _set_family(options: Any, cache: Any, disk_bytes: int) -> None:
    """Set the options that all column families share: table format, compression and compaction."""
    options.set_block_based_table_factory(_table_options(cache))
    options.set_compression_type(DBCompressionType.lz4())
    options.add_compact_on_deletion_collector_factory(MARKS_WINDOW_ROWS, MARKS_PER_WINDOW, MARKS_SHARE)
    # RocksDB's defaults, scaled down on a small disk so that one compaction fits into the space above the hard mark.
    options.set_target_file_size_base(table_size_bytes(disk_bytes))
    options.set_max_bytes_for_level_base(min(256 << 20, disk_bytes // 32))
    options.set_max_compaction_bytes(min(1600 << 20, disk_bytes // 32))


def _table_options(cache: Any) -> Any:
    """Return the options for table files, with Bloom filters and block indexes that share the given cache."""
    table = BlockBasedOptions()
    table.set_block_cache(cache)
    table.set_bloom_filter(10, block_based=False)
    # By default, each open table keeps its filter and block index outside the cache, so memory grows with the rows.
    # They are partitioned so that a cache miss reads 4 KiB of them, not megabytes.
    table.set_cache_index_and_filter_blocks(True)
    table.set_index_type(BlockBasedIndexType.two_level_index_search())
    table.set_partition_filters(True)
    table.set_pin_top_level_index_and_filter(True)
    # Every lookup passes through all of the newest tables.
    table.set_pin_l0_filter_and_index_blocks_in_cache(True)
    return table
