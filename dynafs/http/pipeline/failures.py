"""Which failed requests of clients count against the health of this node (`observe.failures`)."""

from functools import partial
from http import HTTPStatus

from dynafs.errors import DynafsError
from dynafs.errors.blame import Blame, blame_of
from dynafs.http.pipeline.overload import count_overload
from dynafs.http.pipeline.request import OBJECTS, Request
from dynafs.http.recording.record import is_refusal
from dynafs.local.observe import metrics
from dynafs.local.observe.failures import BRIEF, REPEATED, UNPROVEN, Rule, count_failure, public_text

_OWN = REPEATED._replace(level="unavailable", unproven=UNPROVEN)
_EFFECT = REPEATED._replace(level="unavailable", quiet=BRIEF, is_effect=True)
_RULES: dict[Blame, Rule] = {"node": _OWN, "cluster": _EFFECT}
_MISTAKES = (HTTPStatus.NOT_IMPLEMENTED, HTTPStatus.HTTP_VERSION_NOT_SUPPORTED)


def note_failure(request: Request, status: int, error: DynafsError) -> None:
    """Note an error of a request, or of a part of it. The request counts as one failure at most, and as no success."""
    # The retry of a bulk delete finds that some files are gone already.
    if status != HTTPStatus.NOT_FOUND:
        request.has_failed = True
        if request.part_error is None or is_refusal(status, error):
            request.part_error = status, error
    if not request.is_counted:
        request.is_counted = count_failed_request(request.method, status, error, request.kind)


def count_failed_request(method: str, status: int, error: BaseException, kind: str = OBJECTS) -> bool:
    """Count an error unless it is the client's fault, and return whether it was counted.

    status: the HTTP status with which the error is reported.
    kind: the kind of request. See `Request`.
    """
    blame = blame_of(error)
    if status < HTTPStatus.INTERNAL_SERVER_ERROR or status in _MISTAKES or blame == "nobody":
        return False
    if blame == "load":
        count_overload()
        return True
    # Downloads that succeed must not vouch for uploads, nor health checks for downloads.
    # What fails before it is routed, such as the lookup of a key, fails for objects too.
    method = metrics.known_method(method)
    kind = kind or OBJECTS
    rule = _RULES[blame]._replace(successes=partial(metrics.http.successes, method, kind))
    work = f"answer {method} requests" if kind == OBJECTS else f"answer {method} requests for {kind}"
    count_failure(work, public_text(error), rule)
    return True
