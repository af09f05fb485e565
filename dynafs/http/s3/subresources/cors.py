"""Web pages: which of them may use the API in browsers, by the rules of a bucket or by the settings of the node."""

from collections.abc import Sequence

from aiohttp import web

from dynafs.core.access.policy.patterns import Pattern, Patterns
from dynafs.core.files.cors import SETTING, Cors, CorsRule
from dynafs.errors import DynafsError
from dynafs.http.headers.fields import Headers, joined
from dynafs.http.pipeline.ready import ReadyResponse
from dynafs.http.s3.call import S3Call, xml_response
from dynafs.http.s3.errors import S3Error
from dynafs.http.s3.subresources.cors_rules import rules_in, shown
from dynafs.services import Services

#: Seconds for which a browser does not ask again, for pages in the settings.
PREFLIGHT_LIFETIME_S = 3600
#: In every response, also to a request without an Origin. Otherwise a cache would give the response for an `img`, which
#: has no CORS headers, to a script that fetches the same URL.
VARY_ORIGIN = {"Vary": "Origin"}
#: The wildcard stands for all headers, such as those of metadata. The names are for clients that do not know it.
_EXPOSED = (
    "ETag, Content-Range, X-Amz-Request-Id, X-Amz-Mp-Parts-Count, Last-Modified, X-Amz-Version-Id, "
    "X-Amz-Delete-Marker, Accept-Ranges, Content-Disposition, Content-Encoding, Date, Location, Retry-After, *"
)


class CorsOperations:
    """Shows, replaces and removes the rules of buckets."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def show(self, call: S3Call) -> web.StreamResponse:
        """Show the rules of a bucket."""
        rules = Cors.of(await self._services.bucket_settings.read(call.bucket)).rules
        if not rules:
            raise S3Error("NoSuchCORSConfiguration", "The CORS configuration does not exist")
        return xml_response("CORSConfiguration", {"CORSRule": [shown(one) for one in rules]})

    async def replace(self, call: S3Call) -> web.StreamResponse:
        """Replace the rules of a bucket."""
        rules = rules_in(await call.document(self._services, "CORSConfiguration"))
        await self._services.bucket_settings.change(call.bucket, SETTING, rules.stored)
        return web.Response()

    async def remove(self, call: S3Call) -> web.StreamResponse:
        """Remove the rules of a bucket."""
        await self._services.bucket_settings.change(call.bucket, SETTING, "")
        return ReadyResponse(204, {})


class Pages:
    """Decides about requests that scripts of web pages send."""

    def __init__(self, services: Services) -> None:
        self._bucket_settings = services.bucket_settings
        self._origins = Patterns(map(Pattern, services.settings.s3.allowed_origins))

    async def fields_for(self, headers: Headers, method: str, bucket: str) -> dict[str, str]:
        """Return the header fields with which a browser gives the response to the page; none for other pages."""
        origin = headers["Origin"]
        method = headers.get("Access-Control-Request-Method", method)
        rule = await self._rule(bucket, origin, method)
        return self.fields_by_settings(origin) if rule is None else rule.fields(origin)

    def fields_by_settings(self, origin: str) -> dict[str, str]:
        """Return the CORS headers for a request that matches no rule of a bucket."""
        if self._origins.matches(origin):
            return {"Access-Control-Allow-Origin": origin, "Access-Control-Expose-Headers": _EXPOSED}
        return {}

    async def preflight(self, headers: Headers, bucket: str) -> web.StreamResponse:
        """Answer a browser that asks whether a page may send a request (Fetch standard, CORS preflight).

        Raises S3Error.
        """
        origin = headers.get("Origin")
        method = headers.get("Access-Control-Request-Method")
        if method is None or origin is None:
            raise S3Error("InvalidRequest", "OPTIONS needs Origin and Access-Control-Request-Method")
        wanted = joined(headers, "Access-Control-Request-Headers") or ""
        names = [name for one in wanted.split(",") if (name := one.strip())]
        rule = await self._rule(bucket, origin, method, names)
        if rule is not None:
            allowed = {"Access-Control-Allow-Headers": ", ".join(names)} if names else {}
            return ReadyResponse(200, {**rule.fields(origin), **allowed})
        if self._origins.matches(origin):
            return ReadyResponse(
                200,
                {
                    "Access-Control-Allow-Origin": origin,
                    "Access-Control-Allow-Methods": "GET, HEAD, PUT, POST, DELETE",
                    "Access-Control-Allow-Headers": wanted or "*",
                    "Access-Control-Max-Age": str(PREFLIGHT_LIFETIME_S),
                },
            )
        raise S3Error(
            "AccessForbidden",
            "CORSResponse: This CORS request is not allowed: neither the rules of the bucket nor the setting "
            "s3.allowed_origins have this page, method and header fields",
        )

    async def _rule(self, bucket: str, origin: str, method: str, headers: Sequence[str] = ()) -> CorsRule | None:
        """Return the bucket's first CORS rule that matches a request, or None if none does.

        The result is also None if the bucket does not exist or cannot be read. The request itself gets that error.
        """
        try:
            settings = await self._bucket_settings.find(bucket) if bucket else {}
        except DynafsError:
            return None
        rules = Cors.of(settings).rules
        return next((one for one in rules if one.fits(origin, method, headers)), None)
