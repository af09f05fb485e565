"""Which failed requests of clients count against the health of this node (`observe.failures`)."""

from functools import partial
from http import HTTPStatus

from dynafs.errors.blame import Blame, blame_of
from dynafs.observe import metrics
from dynafs.observe.failures import BRIEF, REPEATED, UNPROVEN, Rule, count_failure, public_text

_OWN = REPEATED._replace(level="unavailable", unproven=UNPROVEN)
#: A short burst is what a 503 is for, and clients retry.
_LOAD = REPEATED._replace(quiet=BRIEF, duration_min=BRIEF)
_EFFECT = REPEATED._replace(level="unavailable", quiet=BRIEF, is_effect=True)
_RULES: dict[Blame, Rule] = {"node": _OWN, "cluster": _EFFECT}
_MISTAKES = (HTTPStatus.NOT_IMPLEMENTED, HTTPStatus.HTTP_VERSION_NOT_SUPPORTED)


def count_failed_request(method: str, status: int, error: BaseException) -> None:
    """Count an error, unless it is the client's fault. status: the one that the error gets."""
    if status < HTTPStatus.INTERNAL_SERVER_ERROR or status in _MISTAKES:
        return
    blame = blame_of(error)
    if blame == "load":
        count_overload()
    elif blame in _RULES:
        # By method, so that downloads which succeed do not vouch for uploads.
        method = metrics.known_method(method)
        rule = _RULES[blame]._replace(successes=partial(metrics.http.successes, method))
        count_failure(f"answer {method} requests", public_text(error), rule)


def count_overload() -> None:
    """Count a request or connection that was refused for lack of capacity."""
    cure = "raise the limit that the clients' errors name, or send it fewer requests at a time"
    count_failure("keep up with its clients", "it refuses them as overloaded", _LOAD, cure)
