"""Where a run continues after a restart."""

from typing import NamedTuple

import msgspec

from dynafs.jobs.job import Job


class Bookmark(NamedTuple):
    """All is done up to this path, in this stage of this bucket."""

    bucket: str = ""
    stage: int = 0
    path: str = ""

    @classmethod
    def of(cls, job: Job) -> "Bookmark":
        """Return where a job's run begins. A requested one judges everything, by the rules and the time of now."""
        try:
            return cls() if job.is_requested else msgspec.json.decode(job.position, type=cls)
        except (msgspec.DecodeError, UnicodeDecodeError):
            return cls()

    async def save(self, job: Job) -> None:
        """Make this the job's position."""
        await job.save_position(msgspec.json.encode(self))

    def after(self, bucket: str, stage: int = 0) -> str | None:
        """Return the path after which a stage begins, None if it is done."""
        if (bucket, stage) == (self.bucket, self.stage):
            return self.path
        return "" if (bucket, stage) > (self.bucket, self.stage) else None
