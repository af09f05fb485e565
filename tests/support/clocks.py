"""The clocks of nodes that run in the test's process."""

from dynafs.system import SystemClock

_wall_ms = SystemClock.wall_ms


def set_wall_clocks(monkeypatch, ahead_ms):
    """Make the wall clock of all nodes wrong, also of those that start later; 0 corrects it."""
    monkeypatch.setattr(SystemClock, "wall_ms", lambda clock: _wall_ms(clock) + ahead_ms)


def let_time_pass(monkeypatch, cluster, passed_ms):
    """Move the running nodes on in time, as if their machines had been suspended."""
    for node in cluster.nodes.values():
        wall_ms, uptime_s = node.clock.wall_ms, node.clock.uptime_s
        monkeypatch.setattr(node.clock, "wall_ms", lambda read=wall_ms: read() + passed_ms)
        monkeypatch.setattr(node.clock, "uptime_s", lambda read=uptime_s: read() + passed_ms / 1000)
