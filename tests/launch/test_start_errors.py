"""A node that cannot start names the setting that was given, and a cure that works."""

import resource
import socket

import pytest

from dynafs.errors import ConfigError
from dynafs.http import take_descriptors
from dynafs.launch.options import Launch
from tests.support.commands import start_command
from tests.support.managed_node import port_variables

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize(
    ("variable", "offset", "kind", "setting"),
    [
        ("DYNAFS_HTTP_LISTEN", 0, socket.SOCK_STREAM, "http.listen"),
        ("DYNAFS_S3_LISTEN", 0, socket.SOCK_STREAM, "s3.listen"),
        ("DYNAFS_NODE_LISTEN", 0, socket.SOCK_STREAM, "node.listen"),
        ("DYNAFS_NODE_LISTEN", 100, socket.SOCK_STREAM, "node.gossip_port"),
        ("DYNAFS_NODE_LISTEN", 100, socket.SOCK_DGRAM, "node.gossip_port"),
    ],
)
async def test_any_taken_port_names_the_port_offset(tmp_path, variable, offset, kind, setting):
    variables, data, log = port_variables(), tmp_path / "second", tmp_path / "log"
    port = int(variables[variable].rpartition(":")[2]) + offset
    with socket.socket(type=kind) as holder, log.open("w") as file:
        # An earlier user of the port may have left connections in TIME_WAIT.
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, kind == socket.SOCK_STREAM)
        holder.bind(("127.0.0.1", port))
        if kind == socket.SOCK_STREAM:
            holder.listen()
        process = await start_command("serve", "--data", data, stdout=file, stderr=file, variables=variables)
        assert await process.wait() == 2
    assert "--port-offset 1" in log.read_text()
    assert f"127.0.0.1:{port} ({setting})" in log.read_text()
    assert not data.exists(), "the next start would keep the name of the first node"


@pytest.mark.parametrize(
    ("assignment", "field"),
    [
        ("node.name=a b", "node.name"),
        ("node.zone=\x1b", "node.zone"),
        ("node.advertise=0.0.0.0:7400", "node.advertise"),
        ("node.listen=127.0.0.1:65500", "node.listen"),
        ("cluster.n=0", "cluster.n"),
    ],
)
def test_a_bad_setting_is_not_reported_under_those_derived_from_it(tmp_path, assignment, field):
    config = tmp_path / "node.toml"
    config.touch(0o600)
    config.write_text(f'[node]\ndata_dir = "{tmp_path}"\n[cluster]\nn = 1\nsecret = "{"s" * 16}"\n')
    launches = [Launch(data=tmp_path, assignments=(assignment,)), Launch(config, assignments=(assignment,))]
    # With another number of copies, a file does have to list its members.
    for launch in launches[:1] if field == "cluster.n" else launches:
        with pytest.raises(ConfigError) as raised:
            launch.settings()
        assert [problem.partition(":")[0] for problem in raised.value.problems] == [field]


@pytest.mark.parametrize(("limit", "can_be_lowered"), [(256, False), (341, False), (342, True)])
def test_fewer_connections_are_suggested_only_if_that_helps(tmp_path, monkeypatch, limit, can_be_lowered):
    # A process cannot raise its hard limit again.
    monkeypatch.setattr(resource, "getrlimit", lambda _: (limit, limit))
    with pytest.raises(ConfigError, match=r"raise it to 5376 \(LimitNOFILE") as raised:
        take_descriptors(Launch(data=tmp_path).settings())
    assert ("at most" in raised.value.message, "at most 1" in raised.value.message) == (can_be_lowered, can_be_lowered)


@pytest.mark.parametrize(
    ("limit", "assignments", "expected"),
    [
        (1024, (), (512, 256)),
        (4096, (), (2816, 1408)),
        (5376, (), (4096, 3072)),
        (1024, ("http.connections_per_address_max=0",), (512, 0)),
        (1024, ("http.connections_max=100",), (100, 1024)),
    ],
)
def test_only_default_numbers_of_connections_are_lowered(tmp_path, monkeypatch, limit, assignments, expected):
    monkeypatch.setattr(resource, "getrlimit", lambda _: (limit, limit))
    clients = take_descriptors(Launch(data=tmp_path, assignments=assignments).settings())
    assert (clients.connections_max, clients.per_address_max) == expected
