"""Bugs that only links and disks with a rate show."""

from contextlib import nullcontext

from dynafs.cluster.coordinator.chunks import ReplicatedChunks
from dynafs.cluster.coordinator.stragglers import Stragglers
from dynafs.cluster.timing.disk_deadline import DiskDeadline
from dynafs.core.wire.frames import FrameKind
from dynafs.core.wire.messages.records import StoreRecord, StoreWrites
from dynafs.local.peers.caller import CallerConnection
from dynafs.local.peers.connection import FramedConnection
from dynafs.local.peers.link import Bundle
from dynafs.local.peers.pending import PendingCalls
from dynafs.local.peers.send_window import SendWindow
from dynafs.local.peers.waking import Waking
from dynafs.local.peers.width import Width
from dynafs.objects.contents.inline_window import InlineWindow

_send, _on_frame, _add_sample = FramedConnection.send, CallerConnection.on_frame, SendWindow.add_sample
_on_ended, _adapt = DiskDeadline._on_ended, Width.adapt


def _ignore_progress(self, *arguments):
    """Count the deadline of a transfer from the moment at which it was queued."""


def _never_expire(self):
    """Wait for the node's own disk for ever."""


def _keep_queued(self, request_id):
    """Send the body of a cancelled call all the same."""


def _wait_for_stragglers(self, *arguments):
    """Keep every chunk in memory until its slowest owner has it."""


def _leave_no_hint(self, *arguments):
    """Drop a straggler's copy without a hint."""


@property
def _as_transfer(self):
    """Let records queue behind chunks, and count their acks however late they come."""
    return True


@property
def _by_quarters(self):
    """Fetch the data fragments of a download, although the entry node has parity."""
    return False


def _without_waiting(self, size_bytes):
    """Begin the commits of all inline files at once."""
    return nullcontext()


def _send_whole(self, now_s):
    """Put every body into the socket at once, in front of all later pings."""
    self.size_bytes = 1 << 40


def _hear_only_frames(self, frame):
    """Take replies and pongs for signs of life, but not receipts."""
    self.answered_s = self.heard_at
    _on_frame(self, frame)


def _check_answers(check):
    def check_life(self, now_s):
        self.heard_at = vars(self).setdefault("answered_s", self.heard_at)
        check(self, now_s)

    return check_life


def _send_as_life(self, *arguments, **options):
    """Take a peer for alive because the socket accepts bytes."""
    self.note_life()
    _send(self, *arguments, **options)


def _pong_as_progress(self, frame):
    """Renew all transfers when a ping is answered."""
    for request_id in self.calls if frame.kind is FrameKind.PONG else ():
        self.on_delivered(request_id)
    _on_frame(self, frame)


def _only_grow(self, *sample):
    """Keep the largest window that a path ever allowed."""
    before = self.size_bytes
    _add_sample(self, *sample)
    self.size_bytes = max(before, self.size_bytes)


def _ignore_other_writes(self, *arguments):
    """Give each local write the timeout from its own start."""
    _on_ended(self, *arguments)
    self._ended_s = 0.0


async def _trust_old_acks(self, *arguments):
    """Count the acks of a write, however long ago they came."""
    return {}


def _move_none(self):
    """Leave each call on the connection that it was given at first."""
    return []


def _share_nothing(self):
    """Give each connection the send window that one alone would have."""
    return 1


def _renew_none(self, *arguments):
    """Renew a transfer only by those on its own connection."""


def _see_no_queue(self, period, count_max):
    """Take a link with a long queue for a lossy one."""
    _adapt(self, period._replace(loaded_s=period.unloaded_s), count_max)


def _never_woke(self):
    """Count the node's own pause as the silence of its peers."""
    return 0.0


async def _serve_at_once(self):
    """Serve clients after a pause, before the node has reconnected."""
    return False


LINK_PLANTS = {
    "own-pause-counts-as-silence": [(Waking, "woke_s", _never_woke)],
    "woken-node-serves-unconnected": [(Waking, "wait", _serve_at_once)],
    "queued-transfers-stay": [(CallerConnection, "movable_ids", _move_none)],
    "each-connection-queues": [(Bundle, "_sharers", _share_nothing)],
    "progress-per-connection": [(PendingCalls, "renew_behind", _renew_none)],
    "width-ignores-the-queue": [(Width, "adapt", _see_no_queue)],
    "deadline-from-queueing": [(PendingCalls, "note_progress", _ignore_progress)],
    "ping-behind-body": [
        (SendWindow, "restart_if_stale", _send_whole),
        (CallerConnection, "on_frame", _hear_only_frames),
        (CallerConnection, "_check_life", _check_answers(CallerConnection._check_life)),
    ],
    "sending-counts-as-life": [(CallerConnection, "send", _send_as_life)],
    "pong-counts-as-progress": [(CallerConnection, "on_frame", _pong_as_progress)],
    "disk-queue-counts-as-stuck": [(DiskDeadline, "_on_ended", _ignore_other_writes)],
    "own-disk-without-deadline": [(DiskDeadline, "_expire", _never_expire)],
    "slow-write-unconfirmed": [(ReplicatedChunks, "_lost_since", _trust_old_acks)],
    "records-follow-progress": [(StoreRecord, "is_transfer", _as_transfer), (StoreWrites, "is_transfer", _as_transfer)],
    "expired-body-stays-queued": [(FramedConnection, "unsend", _keep_queued)],
    "straggler-holds-budget": [(Stragglers, "add", _wait_for_stragglers)],
    "dropped-copy-without-hint": [(Stragglers, "_hint", _leave_no_hint)],
    "window-never-shrinks": [(SendWindow, "add_sample", _only_grow)],
    "inline-files-start-at-once": [(InlineWindow, "room_for", _without_waiting)],
    "coded-read-fetches-quarters": [(ReplicatedChunks, "prefers_whole_reads", _by_quarters)],
}
