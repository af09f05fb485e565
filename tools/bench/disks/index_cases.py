"""The index of dynafs on a slow disk: listings, and requests when it is ten times as large as its cache.

Every case starts with an empty page cache, which then fills as on a machine with memory to spare.
"""

from tools.bench.disks import request_cases
from tools.bench.disks.bench import Bench
from tools.bench.disks.client import FOLDERS
from tools.bench.disks.job_cases import small_files
from tools.bench.disks.request_cases import PAGE_FILES, SMALL, measure_listing, measure_load, share_of
from tools.bench.disks.watching import with_health
from tools.bench.peers.results import Sample

INDEX_TO_CACHE = 10


def folders(bench: Bench) -> Sample:
    small_files(bench)
    bench.make_cold()
    bench.is_cold = False
    return _list_folders(bench)


def _list_folders(bench: Bench) -> Sample:
    return with_health(bench, lambda: measure_listing(bench, "prefix=small/&delimiter=/", b"<CommonPrefixes>", FOLDERS))


def _shrink_cache(bench: Bench) -> None:
    """The contents of the files, which cannot be compressed, are the least that the index holds."""
    cluster, cache_bytes = bench.dynafs.cluster, len(small_files(bench)) * SMALL // INDEX_TO_CACHE
    section = f"\n[storage]\ncache_size_bytes = {cache_bytes}\n"
    for config in cluster.configs.values():
        if section not in (settings := config.read_text()):
            config.write_text(settings + section)
            bench.is_cold = False
    bench.make_cold()


def large_folders(bench: Bench) -> Sample:
    _shrink_cache(bench)
    return _list_folders(bench)


def large_page(bench: Bench) -> Sample:
    _shrink_cache(bench)
    expected = min(len(small_files(bench)), PAGE_FILES)
    return with_health(bench, lambda: measure_listing(bench, "prefix=small/", b"<Contents>", expected))


def large_get(bench: Bench, clients: int) -> Sample:
    _shrink_cache(bench)
    return with_health(bench, lambda: measure_load(bench, "GET", share_of(small_files(bench), clients), clients))


def large_put(bench: Bench, clients: int) -> Sample:
    """The new keys lie between the old ones."""
    _shrink_cache(bench)
    return with_health(bench, lambda: request_cases.put(bench, SMALL, clients, "small"))
