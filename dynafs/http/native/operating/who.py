"""Who has access to a place. The answer names keys, groups and statements, so only operators may ask."""

from functools import partial
from typing import Annotated

import msgspec
from aiohttp import web

from dynafs.http.access.visitors import standing
from dynafs.http.responses import json_response
from dynafs.http.routing.route import Call
from dynafs.objects.gateway.public import PublicGateway
from dynafs.objects.gateway.who import AccessSurvey
from dynafs.services import Services


class WhoQuery(msgspec.Struct, frozen=True):
    """The place in a bucket."""

    path: Annotated[str, msgspec.Meta(description="an object, or a folder with its slash; default: the bucket")] = ""


class WhoRoutes:
    """The target of a call is a bucket."""

    def __init__(self, services: Services) -> None:
        self._usage = services.key_usage
        self.survey = AccessSurvey(
            services.key_records,
            services.access_keys,
            services.buckets,
            services.gateway,
            PublicGateway(services.access_keys, services.bucket_settings, services.gateway, services.clock),
            services.clock,
            partial(standing, services),
            needs_key=bool(services.settings.http.token),
        )

    async def show(self, call: Call[str, WhoQuery, None]) -> web.StreamResponse:
        """List everyone who has access."""
        return json_response(await self.survey.who(call.target, call.query.path, await self._usage.ask()))
