"""Free ports for `dynafs dev`."""

from dynafs.launch.dev_settings import PEER_PORT_OFFSET, S3_PORT_OFFSET
from tests.support.ports import free_port


def dev_port(nodes: int) -> int:
    above = [offset + number for offset in (PEER_PORT_OFFSET, S3_PORT_OFFSET - 1) for number in range(nodes + 1)]
    return free_port(nodes, above)
