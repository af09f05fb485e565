"""Brings one key up to date: appends missing versions, updates attributes, deletes if asked, and verifies."""

from functools import partial

from dynafs.mirror.context import Context
from dynafs.mirror.fingerprints import fingerprints
from dynafs.mirror.ledger import Origin, identity_of
from dynafs.mirror.pairing import Pairs, has_gaps, pair_up, without_idle_markers
from dynafs.mirror.report import MirrorFailed
from dynafs.mirror.s3.attributes import Attributes, read_attributes, read_tags
from dynafs.mirror.s3.download import hash_contents
from dynafs.mirror.s3.endpoint import RETRY_DELAYS_S, RequestFailed, Response
from dynafs.mirror.s3.folder import NULL_ID, Entry, digest_of
from dynafs.mirror.settings import BucketSettings
from dynafs.mirror.transfer import Transfer
from dynafs.mirror.updates import updates

_CONDITIONAL_DELETES = "conditional deletes"
_IDLE_MARKERS = "not carried: delete markers that hide nothing, which the target does not store"


def mirror_file(
    context: Context, settings: BucketSettings, key: str, originals: list[Entry], copies: list[Entry]
) -> None:
    """Mirror a key. After a failure it is listed again, since a write may have succeeded. Raises MirrorFailed."""
    if not context.target.prefix + key:
        context.note(key, "not carried: the marker of the folder that becomes the bucket")
        return
    delays_s, deletable = iter(RETRY_DELAYS_S), set(_identities(copies)) if context.options.delete else None
    expected = len(originals) + len(copies)
    while True:
        try:
            _Attempt(context, settings, key, originals, copies, deletable).run()
        except RequestFailed as error:
            delay_s = next(delays_s, None)
            if delay_s is None or not (error.is_transient or error.is_stale):
                raise
            context.target.endpoint.pause(delay_s if error.is_transient else 0)
        else:
            return
        listed, originals = originals, context.source.history(key)
        if _identities(listed) != _identities(originals):
            deletable = None  # the bucket's guard saw only the first listing
        before, copies = len(copies), context.target.history(key) if settings.has_target else []
        if before < len(copies) <= expected:  # a long history may meet many failures, as long as it advances
            delays_s = iter(RETRY_DELAYS_S)


def _identities(history: list[Entry]) -> list[str]:
    return [identity_of(entry) for entry in history]


class _Attempt:
    """The work on one key, given its two histories."""

    def __init__(
        self,
        context: Context,
        settings: BucketSettings,
        key: str,
        originals: list[Entry],
        copies: list[Entry],
        deletable: set[str] | None,
    ) -> None:
        """deletable: identities of the target's versions when the pass listed them; None if nothing may be deleted."""
        self._context, self._settings, self._key, self._listed = context, settings, key, originals
        self._source, self._target, self._options = context.source, context.target, context.options
        self._name, self._deletable = context.target.name(key), deletable
        self._top = copies[-1] if copies else None
        if not context.has_history:
            originals, copies = ([one for one in side[-1:] if not one.is_marker] for side in (originals, copies))
        self._originals, self._copies = originals, copies
        self._origins = context.ledger.origins(context.target.bucket, copies)

    def run(self) -> None:
        pairs = self._pair()
        originals, copies = self._originals, self._copies
        paired = set(pairs.values())
        extras = [copy for j, copy in enumerate(copies) if j not in paired]
        if originals and not self._context.has_history:
            extras = []  # the new copy replaces it
        doomed = self._doomed(extras)
        missing = originals[max(pairs, default=-1) + 1 :]
        if pairs and not missing and not set(doomed).issuperset(copies[max(paired) + 1 :]):
            missing = originals[-1:]  # what stays on the target would hide the current version
        for i, j in pairs.items():
            self._refresh(originals[i], copies[j])
        if missing and copies and len(copies) - 1 not in paired:
            self._check_may_replace(copies[-1], is_source_unchanged=len(originals) - 1 in pairs)
        for original in missing:
            self._append(original)
        self._delete(doomed)
        if has_gaps(pairs) and self._settings.expires_versions(self._key):
            self._context.note(self._key, "not carried: older versions, which the target's lifecycle rules remove")
        elif has_gaps(pairs):
            raise MirrorFailed("the target lacks older versions, which S3 cannot insert; --delete rebuilds the history")

    def _pair(self) -> Pairs:
        fingerprint = partial(fingerprints, self._context, self._origins)
        pairs = pair_up(self._originals, self._copies, self._origins, fingerprint)
        if len(pairs) < len(self._originals) > len(fewer := without_idle_markers(self._originals)):
            others = pair_up(fewer, self._copies, self._origins, fingerprint)
            if (len(others), has_gaps(pairs)) > (len(pairs), has_gaps(others)):
                self._context.note(self._key, _IDLE_MARKERS)
                self._originals, pairs = fewer, others
        if self._deletable is not None and has_gaps(pairs) and not self._settings.expires_versions(self._key):
            return pair_up(self._originals, self._copies, {}, fingerprint, allows_gaps=False)
        return pairs

    def _check_may_replace(self, top: Entry, *, is_source_unchanged: bool) -> None:
        if self._options.overwrite or top.is_marker or top in self._origins:
            return
        if is_source_unchanged or top.modified_s >= int(self._originals[-1].modified_s):
            raise MirrorFailed("the target has a newer version that the source lacks; --overwrite replaces it")

    def _append(self, original: Entry) -> None:
        report, seen = self._context.report, ""
        if self._options.dry_run:
            report.add("copied_bytes", original.size_bytes)
            self._differs("a version is missing or different on the target")
        else:
            self._settings.before_write()
            if original.is_marker:
                marker = self._add_marker()
                if marker.version_id == (self._top.version_id if self._top else NULL_ID):
                    self._context.note(self._key, _IDLE_MARKERS)
                    return
                self._top = marker
            else:
                self._top, attributes = Transfer(self._context, original, self._top).run()
                seen = self._seen(original, attributes)
            self._context.ledger.record(self._target.bucket, original, self._top, seen)
        if original.is_marker:
            report.change("delete_markers", self._name, "add a delete marker")
            return
        report.change("copied", self._name, "copy")
        if self._options.verify and not self._options.dry_run and self._top:
            self._verify(original, self._top, attributes)

    def _seen(self, original: Entry, attributes: Attributes | None) -> str:
        """Return a value that changes with the attributes. It comes from the listing if that shows all of them."""
        if original.described and not self._source.has_lock:
            return original.described
        return digest_of((attributes, self._target.has_lock))

    def _refresh(self, original: Entry, copy: Entry) -> None:
        """Carry over later changes of a version that the target has."""
        known, verify = self._origins.get(copy), self._options.verify
        origin = partial(Origin, identity_of(original), original.etag)
        if original.is_marker:
            if known != origin(""):
                self._context.ledger.record(self._target.bucket, original, copy, "")
            return
        if known == origin(self._seen(original, None)) and not verify:
            return
        wanted = read_attributes(self._source, original)
        seen = self._seen(original, wanted)
        if known == origin(seen) and not verify:
            return
        found = read_attributes(self._target, copy)
        if found.tags and not wanted.tags:  # headers omit the tags if the access key may not read them
            wanted = wanted._replace(tags=read_tags(self._source, original))
        # A rewrite with other metadata can leave a null version's id, ETag and time as they were.
        is_rewritten = wanted.metadata != found.metadata and original.version_id == NULL_ID and original.is_latest
        if is_rewritten and copy == self._top and (known != origin(seen) or self._options.overwrite):
            self._append(original)
            return
        for update in updates(self._context, self._key, wanted, found):
            if self._options.dry_run:
                self._differs(f"the target differs in its {update.what}")
            else:
                self._target.call(update.operation, copy, **update.arguments)
            self._context.report.change("updated", self._name, f"update the {update.what}")
        self._context.ledger.record(self._target.bucket, original, copy, seen)
        if verify:
            self._verify(original, copy, wanted)

    def _verify(self, original: Entry, copy: Entry, wanted: Attributes) -> None:
        found = read_attributes(self._target, copy)
        differences = sorted({name for name, _ in wanted.metadata.items() ^ found.metadata.items()})
        if not self._options.dry_run:
            differences += [update.what for update in updates(self._context, self._key, wanted, found)]
        if hash_contents(self._source, original, "sha256") != hash_contents(self._target, copy, "sha256"):
            differences.append("contents")
        if differences:
            self._differs(f"the target's version {copy.version_id} differs in: {', '.join(differences)}")
        else:
            self._context.report.add("verified")

    def _differs(self, message: str) -> None:
        if self._options.verify:
            self._context.report.error(self._name, message)

    def _doomed(self, extras: list[Entry]) -> list[Entry]:
        """Return those of the target's extra versions that are to be deleted."""
        if not extras:
            return []
        if not (self._deletable or set()).issuperset(_identities(extras)) or not self._is_source_confirmed():
            self._context.note(self._key, "kept: files or versions that only the target has")
            self._settings.has_surplus = True
            return []
        doomed = [copy for copy in extras if not self._is_locked(copy)]
        if len(doomed) < len(extras):
            self._context.note(self._key, "kept: locked versions that only the target has")
            if not self._originals and extras[-1] in doomed[-1:]:
                doomed.pop()  # or old contents would reappear
        return doomed

    def _is_source_confirmed(self) -> bool:
        """Ask again before deleting: the listing may be hours old, or may have skipped the key."""
        if self._source.versioning and _identities(self._source.history(self._key)) != _identities(self._listed):
            return False
        if self._listed or not self._source.prefix + self._key:
            return bool(self._listed)
        try:
            self._source.endpoint.call("head_object", **self._source.at(self._key))
        except RequestFailed as error:
            if error.status == 404:
                return True
            raise
        return False

    def _is_locked(self, copy: Entry) -> bool:
        if copy.is_marker or not (self._target.has_lock and self._context.has_history):
            return False
        found = read_attributes(self._target, copy)
        return found.hold == "ON" or (found.retention is not None and found.retention.until_s >= self._context.now_s())

    def _delete(self, doomed: list[Entry]) -> None:
        for copy in doomed:
            if self._options.dry_run:
                self._differs("only the target has this file or version")
            elif self._context.has_history and copy.version_id != NULL_ID:
                self._target.call("delete_object", copy)
            else:
                self._delete_replaceable(copy)
            action = f"delete version {copy.version_id}" if self._context.has_history else "delete"
            self._context.report.change("deleted", self._name, action)

    def _delete_replaceable(self, copy: Entry) -> None:
        """Delete the current file or the null version, either of which may be another one by now. The target is asked
        again first, since some stores ignore the condition of a delete."""
        has_history, found = self._context.has_history, _identities(self._target.history(self._key))
        if identity_of(copy) not in (found if has_history else found[-1:]):
            raise RequestFailed("target: the file was written or deleted meanwhile", 412)
        # Stores differ in whether a condition is about the named version or the current one.
        current = copy if found[-1] == identity_of(copy) else None
        self._delete_if(current, self._target.selecting(copy) if has_history else self._target.at(self._key))

    def _add_marker(self) -> Entry:
        response = self._delete_if(self._top, self._target.at(self._key))
        return Entry(self._key, response.get("VersionId") or NULL_ID, is_marker=True)

    def _delete_if(self, current: Entry | None, selection: dict[str, str]) -> Response:
        """Send a delete, on the condition that this is still the current file if the target supports that."""
        send = partial(self._target.endpoint.call_once, "delete_object", **selection)
        if current is None or current.is_marker or _CONDITIONAL_DELETES in self._target.unsupported:
            return send()
        try:
            return send(Headers={"If-Match": f'"{current.etag}"'})
        except RequestFailed as error:
            if not error.may_lack_feature:
                raise
        response = send()
        self._target.unsupported.add(_CONDITIONAL_DELETES)
        return response
