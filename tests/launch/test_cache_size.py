"""The index's cache follows the memory that a node may use, unless it is set."""

import pytest

from dynafs.config import cgroups
from dynafs.launch import memory
from dynafs.launch.options import Launch
from dynafs.local.observe.service_manager import SUPERVISED_VARIABLE

pytestmark = pytest.mark.everyday

MIB, GIB = 1 << 20, 1 << 30


@pytest.fixture
def give_memory(monkeypatch, tmp_path):
    """Return a function that sets the memory of the machine, and the limit of its container."""
    monkeypatch.setattr(cgroups, "CGROUPS", tmp_path)

    def give(machine_bytes, limit="max"):
        sysconf = memory.os.sysconf
        pages = machine_bytes // sysconf("SC_PAGE_SIZE")
        monkeypatch.setattr("os.sysconf", lambda name: pages if name == "SC_PHYS_PAGES" else sysconf(name))
        (tmp_path / "memory.max").write_text(f"{limit}\n")

    return give


def cache_mib(**options):
    return Launch(**options).prepare().storage.cache_size_bytes / MIB


@pytest.mark.parametrize(
    ("machine_gib", "limit", "disks", "expected_mib"),
    [(2, "max", 4, 32), (16, "max", 4, 256), (64, GIB, 1, 64), (64, 512 * MIB, 1, 32), (64, "max", 1, 2048)],
)
def test_cache_follows_the_share_of_a_node(give_memory, tmp_path, monkeypatch, machine_gib, limit, disks, expected_mib):
    give_memory(machine_gib * GIB, limit)
    monkeypatch.setenv(SUPERVISED_VARIABLE, str(disks))
    assert cache_mib(data=tmp_path / "data") == expected_mib


def test_a_given_size_stays_and_other_budgets_come_first(give_memory, tmp_path, monkeypatch):
    give_memory(GIB)
    data = tmp_path / "data"
    assert cache_mib(data=data, assignments=("limits.download_bytes=552MiB",)) == 32
    assert cache_mib(data=data, assignments=("storage.cache_size_bytes=32MiB",)) == 32
    monkeypatch.setenv("DYNAFS_STORAGE_CACHE_SIZE_BYTES", "8MiB")
    assert cache_mib(data=data) == 8


def test_members_at_one_host_share_its_memory(give_memory, tmp_path):
    give_memory(3 * GIB)
    members = "".join(f'[[cluster.members]]\nnode = "n{i}"\naddress = "127.0.0.1:740{i}"\n' for i in (1, 2, 3))
    text = f'[node]\nname = "n1"\ndata_dir = "{tmp_path}/n1"\n[cluster]\nsecret = "{"s" * 40}"\n{members}'
    (config := tmp_path / "n1.toml").touch(0o600)
    config.write_text(text)
    assert cache_mib(config=config) == 64
    config.write_text(f'{text}[storage]\ncache_size_bytes = "32MiB"\n')
    assert cache_mib(config=config) == 32
