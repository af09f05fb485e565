"""Faults in the steps of both commit lanes of a real store."""

import errno
import threading

from dynafs.local.storage.index import rocks_index
from dynafs.local.storage.posix_disk import PosixFile, PosixSegments
from tests.support.waiting import WAIT_S_MAX

FILE_STEPS = {PosixFile: ("write", "sync", "release_preallocated"), PosixSegments: ("create", "truncate", "remove")}


class Faults:
    """Holds one step of a lane, and fails one step of the other lane meanwhile."""

    def __init__(self, index, patch, lane, other_step, *, fails, drops_rows):
        self.index, self.lane, self.other_step = index, lane, other_step
        self.fails, self.drops_rows = fails, drops_rows
        self.steps_left, self.held, self.must_fail_other = 0, "", False
        self.resume = threading.Event()
        self.unsynced = []
        self.real_apply, self.real_sync, self.real_close = index.apply, index.sync, index._close_database
        patch.setattr(rocks_index, "REOPEN_EVERY_S", 0)
        patch.setattr(index, "apply", self.apply)
        patch.setattr(index, "sync", self.sync)
        patch.setattr(index, "_close_database", self.close_database)
        for owner, names in FILE_STEPS.items():
            for name in names:
                patch.setattr(owner, name, self.file_step(name, getattr(owner, name)))

    def hold(self, number):
        self.steps_left, self.held = number, ""
        self.resume.clear()

    def step(self, name):
        if threading.current_thread().name == self.lane:
            self.steps_left -= 1
            if self.steps_left:
                return
            self.must_fail_other = True
            self.held = name
            assert self.resume.wait(WAIT_S_MAX)
            if not self.fails:
                return
        elif self.must_fail_other and name == self.other_step:
            self.must_fail_other = False
        else:
            return
        raise OSError(errno.EIO, "Input/output error")

    def file_step(self, name, real):
        def run(*arguments):
            self.step(f"{name} segment")
            return real(*arguments)

        return run

    def index_step(self, name):
        try:
            self.step(name)
        except OSError as error:
            self.index._fail_write(error, name)

    def apply(self, batch):
        self.index_step("write index")
        with self.index.kept_open():
            before = [(family, key, self.index.get(family, key)) for family, key, _ in batch._rows]
            self.real_apply(batch)
            self.unsynced += before

    def sync(self):
        self.index_step("sync index")
        self.real_sync()
        self.unsynced.clear()

    def close_database(self):
        if self.drops_rows and self.index.state:
            for family, key, value in reversed(self.unsynced):
                if value is None:
                    self.index._tables[family].delete(key)
                else:
                    self.index._tables[family].put(key, value)
        self.unsynced.clear()
        self.real_close()

    @property
    def is_reopening_blocked(self):
        return bool(self.index._writers._waiting)
