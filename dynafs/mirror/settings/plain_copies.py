"""Warns before an encrypted file gets a plain copy, or refuses a target that would store one.

A copy gets only the target's default encryption. Listings do not say which files are encrypted, so one that is
encrypted on its own shows only when it is read, which is still before its copy is written.
"""

from contextlib import suppress
from functools import cached_property
from threading import Lock

from dynafs.mirror.context import Context
from dynafs.mirror.options import SettingName
from dynafs.mirror.report import MirrorFailed
from dynafs.mirror.s3.attributes import Headers, head, headers_of, is_encrypted
from dynafs.mirror.s3.configuration import SETTINGS
from dynafs.mirror.s3.encryption import algorithm_of
from dynafs.mirror.s3.folder import Entry, Folder
from dynafs.mirror.s3.uploads import PROBE, abort_upload

_WARNING = "encrypted objects get plain copies{}; --require-encryption refuses that"
_ADVICE = "give it one; on dynafs: `dynafs encryption on`, then `dynafs encryption bucket {} on`"


class PlainCopies:
    """Guards against unencrypted copies in one bucket during one pass, once its default encryption has been copied.

    has_target: whether the target's bucket exists, which is false only in a dry run.
    is_carried: whether the source's default is meant to become the target's.
    """

    def __init__(self, context: Context, *, has_target: bool, is_carried: bool) -> None:
        self._context = context
        self._has_target = has_target
        self._is_carried = is_carried
        # Other copies wait while the first one finds out, so that none precedes the warning.
        self._lock = Lock()
        self._has_begun = self._is_settled = False

    def check_target(self) -> None:
        """Raise MirrorFailed if encryption is required, and the target does not encrypt every copy."""
        if self._context.options.require_encryption and not (self._target_encrypts or self._is_untried):
            raise MirrorFailed(
                "--require-encryption: no object was copied, because the target's bucket shows no default encryption; "
                + _ADVICE.format(self._context.target.bucket)
            )

    def before_copy(self, original: Entry) -> None:
        """Warn before the first copy if the source encrypts by default."""
        with self._lock:
            if not self._has_begun:
                self._has_begun = True
                if self._source_has_default or (self._context.options.dry_run and self._is_encrypted(original)):
                    self._warn()

    def before_write(self, original: Headers) -> None:
        """Warn before the first copy of a file that is encrypted on its own."""
        if is_encrypted(original):
            with self._lock:
                self._warn()

    def _warn(self) -> None:
        if not self._is_settled and not self._target_encrypts:
            cause = ", because the target's bucket shows no default encryption"
            if self._is_untried:
                cause = " if the target refuses the source's default encryption"
            if not self._context.options.require_encryption:
                self._context.report.warn(self._context.source.name(), _WARNING.format(cause))
        self._is_settled = True

    def _is_encrypted(self, original: Entry) -> bool:
        with suppress(MirrorFailed):
            return is_encrypted(head(self._context.source, original))
        return False

    @property
    def _is_untried(self) -> bool:
        """Whether a real pass would offer the target a default, with a result that a dry run cannot know."""
        return self._context.options.dry_run and self._is_carried and self._source_has_default

    @cached_property
    def _source_has_default(self) -> bool:
        return _has_default(self._context.source)

    @cached_property
    def _target_encrypts(self) -> bool:
        target = self._context.target
        if self._has_target and _has_default(target):
            return True
        return not self._context.options.dry_run and _encrypts_uploads(target)


def _has_default(folder: Folder) -> bool:
    with suppress(MirrorFailed):
        return algorithm_of(SETTINGS[SettingName.ENCRYPTION].read(folder)) is not None
    return False


def _encrypts_uploads(target: Folder) -> bool:
    """Ask with an upload that is never completed: a key may not read the setting, and a store may need none."""
    found = False
    with suppress(MirrorFailed):
        response = target.endpoint.call("create_multipart_upload", **target.at(PROBE))
        found = is_encrypted(headers_of(response))
        abort_upload(target, PROBE, response["UploadId"])
    return found
