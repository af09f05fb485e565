"""Errors for people who have only a link: they learn nothing about the store, and a browser shows them no JSON."""

import html

import msgspec

from dynafs import errors
from dynafs.http.access.visitors import PREFIX
from dynafs.http.errors import error_parts
from dynafs.http.pipeline.request import Request

#: Their messages name nothing but the request itself.
_TOLD = (errors.Unauthorized, errors.LinkFull, errors.RequestInvalid, errors.Overloaded, errors.OriginRefused)
_NO_ROOM = "there is no room for this file; tell the sender of the link"
_BY_STATUS = {403: "this link does not allow that", 404: "the file or folder is not there any more", 507: _NO_ROOM}
_PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>This link does not work</title>
<body style="font: 16px/1.5 system-ui, sans-serif; margin: 15vh auto; max-width: 32em; padding: 0 16px">
<h1 style="font-size: 20px">This link does not work</h1>
<p>{}.</p>
"""
_PAGE_FIELDS = {
    "Content-Type": "text/html; charset=utf-8",
    "Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'",
}


def link_refusal(request: Request, error: errors.DynafsError) -> tuple[int, dict[str, str], bytes] | None:
    """Return the response to a link's visitor, or to a browser that has opened a signed URL. Others get None."""
    caller = request.caller
    is_visit = request.raw_path.startswith(PREFIX) or (caller is not None and caller.link is not None)
    is_opened = request.method == "GET" and request.headers.get("Accept", "").startswith("text/html,application/xhtml")
    if not is_visit and not (is_opened and "signature=" in request.raw_path):
        return None
    status, fields, _ = error_parts(error)
    if isinstance(error, _TOLD):
        message = error.message
    elif isinstance(error, errors.QuotaExceeded):
        message = _NO_ROOM
    else:
        message = _BY_STATUS.get(status, f"the store could not do this ({error.code})")
    if is_opened:
        return (
            status,
            fields | _PAGE_FIELDS,
            _PAGE.format(html.escape(message[:1].upper() + message[1:])).encode(errors="replace"),
        )
    shown = {"code": error.code, "message": message.encode(errors="replace").decode(), "retryable": error.retryable}
    return status, fields, msgspec.json.encode({"error": shown}) + b"\n"
