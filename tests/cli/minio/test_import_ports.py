"""`dynafs minio import` binds its ports some time after it has chosen them."""

from dynafs.cli.minio.server.network import free_address


def test_imports_that_start_together_choose_different_ports():
    """In containers, they all have the same process id."""
    assert len({free_address() for _ in range(10)}) > 2
