"""The process of one node, as its supervisor sees it."""

import socket
import subprocess
import time
from contextlib import suppress

from dynafs.admin.ring_changes.local_nodes import LocalNode
from dynafs.http.connections.lent_sockets import is_retired, retire
from dynafs.launch.interpreter import own_command, own_environment
from dynafs.launch.options import Launch
from dynafs.local.observe.service_manager import OPENING, SEEKING, SUPERVISED_VARIABLE

#: They are meant for the machine, not for each node.
_WITHHELD = ("NOTIFY_SOCKET", "DYNAFS_JOIN_TOKEN", "DYNAFS_JOIN_TOKEN_FILE", "DYNAFS_NODES_PER_DISK", "DYNAFS_COPIES")
#: How long a node's word that its disk rests is good for.
REST_VALID_S = 5.0


class NodeProcess:
    """A started node. It writes to the supervisor's log, and keeps its process through an ordered restart."""

    def __init__(self, launch: Launch, node: LocalNode, node_count: int) -> None:
        """Start the node's process.

        node_count: the number of nodes that share the machine's memory.

        Raises OSError.
        """
        self.node = node
        self.started_s = time.monotonic()
        #: its readiness, or what it does instead
        self.status = OPENING
        self._kill_at_s: float | None = None
        self._rests_until_s = 0.0
        self._lent: list[socket.socket] = []
        environment = {name: value for name, value in own_environment().items() if name not in _WITHHELD}
        self._link, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK)
        with theirs:
            # In a session of its own, Ctrl-C reaches it only through the supervisor, which then does not restart it.
            self.process = subprocess.Popen(  # noqa: S603
                own_command("serve", *launch.options()),
                stdin=theirs.fileno(),
                stdout=subprocess.DEVNULL,
                env=environment | {SUPERVISED_VARIABLE: str(node_count)},
                start_new_session=True,
            )

    @property
    def is_listening(self) -> bool:
        """Whether the node has finished its start."""
        return self.status not in (OPENING, SEEKING)

    @property
    def is_stopping(self) -> bool:
        """Whether it was asked to stop. On a hung disk it may never do so."""
        return self._kill_at_s is not None

    @property
    def is_resting(self) -> bool:
        """Whether the node leaves its disk alone. One that has fallen silent may hang with the disk."""
        return time.monotonic() < self._rests_until_s

    def poll(self) -> int | None:
        """Read the node's status; return its exit code once it has ended."""
        with suppress(OSError):
            while (received := socket.recv_fds(self._link, 4096, 1))[0]:
                message, fds, _, _ = received
                self._lent += [socket.socket(fileno=fd) for fd in fds]
                fields = dict(line.partition("=")[::2] for line in message.decode().splitlines())
                self.status = fields.get("STATUS", self.status)
                if "RESTING" in fields:
                    self._rests_until_s = time.monotonic() + REST_VALID_S if fields["RESTING"] == "1" else 0.0
        if self._kill_at_s is not None and time.monotonic() > self._kill_at_s:
            self.process.kill()
        if (code := self.process.poll()) is not None:
            self._link.close()
        for one in [one for one in self._lent if code is not None or is_retired(one)]:
            self._lent.remove(one)
            one.close()
        return code

    def leave_shared_ports(self) -> None:
        """Take the node off the shared ports without its help, until it is restarted."""
        for one in self._lent:
            retire(one)

    def tell(self, message: bytes) -> None:
        """Send a message, unless the node does not read."""
        with suppress(OSError):
            self._link.send(message)

    def stop(self, within_s: float) -> None:
        """Ask the node to stop. `poll` kills it when the time is up."""
        if self._kill_at_s is None:
            self._kill_at_s = time.monotonic() + within_s
            self.process.terminate()
            # A node that is just restarting may miss the signal, but not this.
            self._link.shutdown(socket.SHUT_WR)
