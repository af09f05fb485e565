"""OpenID Connect providers, and logging in to the console through one. They are added with `POST /v1/spec`."""

import asyncio

from aiohttp import web

from dynafs.api.oidc import LoginChoices, LoginCode, LoginUrl, Providers, ProviderStatus, RevokedUser
from dynafs.core.access.provider import check_provider_name, client_secret_in
from dynafs.core.access.session import DURATION_S_MAX, Terms
from dynafs.errors import IdentityTokenInvalid, NotFound, ProviderUnavailable, RequestInvalid
from dynafs.http.access.callers import Caller, Callers
from dynafs.http.headers.forwarded import console_root
from dynafs.http.oidc.exchange_budget import ExchangeBudget
from dynafs.http.oidc.identities import KnownProvider, WebIdentities
from dynafs.http.oidc.login_attempt import LoginAttempt, new_seed, seed_cookie, seeds_in
from dynafs.http.oidc.provider_client import ProviderClient
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery, decoded
from dynafs.http.routing.route import Call, PlainCall
from dynafs.services import Services


def provider_name(rest: str) -> str:
    """Return the provider that NAME or NAME/ACTION names. Raises RequestInvalid."""
    return check_provider_name(decoded(rest.partition("/")[0], "provider"))


class ProviderRoutes:
    """What operators do with providers."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._identities = WebIdentities(services)

    async def list_all(self, _: PlainCall) -> web.StreamResponse:
        """List the providers, and try to reach each."""
        found = await self._identities.providers(is_fresh=True)
        return json_response(Providers(await asyncio.gather(*map(self._status, found))))

    async def remove(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Remove a provider, which ends all its sessions."""
        await self._services.access_keys.revoke((await self._identities.named(call.target, is_fresh=True)).record.id)
        return web.Response(status=204)

    async def revoke(self, call: Call[str, NoQuery, RevokedUser]) -> web.StreamResponse:
        """End the sessions of one user."""
        await self._services.roles.revoke_user(call.target, call.body.user, self._services.clock.wall_ms())
        return web.Response(status=204)

    async def _status(self, known: KnownProvider) -> ProviderStatus:
        settings = known.client.provider
        problem = ""
        try:
            # A cache would hide an outage.
            await ProviderClient(settings, self._services.clock, self._services.settings.outbound).discover()
        except ProviderUnavailable as error:
            problem = error.message
        if self._services.access_keys.is_unreadable(known.record):
            problem = "it was stored under another cluster.secret; set it and its roles again"
        return ProviderStatus(known.name, settings, problem)


class LoginRoutes:
    """The routes with which the console logs in through an identity provider.

    The provider redirects to the console's page, whose script posts the code. So both steps are same-origin requests,
    and the login page can show their errors.
    """

    def __init__(self, services: Services) -> None:
        self._services = services
        self._identities = WebIdentities(services)
        self._callers = Callers.of(services)
        self._budget = ExchangeBudget()

    async def choices(self, _: PlainCall) -> web.StreamResponse:
        """List the providers of the login page."""
        found = await self._identities.providers()
        return json_response(LoginChoices([one.name for one in found if one.client.provider.console]))

    async def begin(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Return where the browser has to go."""
        client = (await self._offered(call.target)).client
        attempt = self._attempt(call.request.general, call.target, new_seed(self._services.clock))
        if not (endpoint := (await client.discover()).authorization_endpoint):
            raise ProviderUnavailable("the provider has no authorization endpoint")
        root = console_root(call.request.general.headers)
        cookie = seed_cookie(attempt.seed, root, is_secure=attempt.redirect_uri.startswith("https:"))
        return json_response(LoginUrl(attempt.url(client.provider, endpoint)), 200, {"Set-Cookie": cookie})

    async def finish(self, call: Call[str, NoQuery, LoginCode]) -> web.StreamResponse:
        """Exchange the code, and begin a session."""
        request = call.request.general
        now_ms = self._services.clock.wall_ms()
        request.details = None  # the code is a secret
        attempts = [self._attempt(request, call.target, seed) for seed in seeds_in(request.headers.get("Cookie", ""))]
        attempt = next((one for one in attempts if one.has_state(call.body.state)), attempts[0])
        attempt.check(call.body.state, now_ms)
        provider = await self._offered(call.target)
        secret = client_secret_in(self._services.access_keys.secret_of(provider.record) or "")
        address = request.client.address
        with self._budget.exchanging(attempt.state, address):
            token = await provider.client.exchange(call.body.code, attempt.verifier, attempt.redirect_uri, secret)
        if token.claims.get("nonce") != attempt.nonce:
            raise IdentityTokenInvalid("the token belongs to another login")
        # ID tokens often last only minutes, so this is as long as a login with a key.
        known = await self._identities.issue(provider, token, Terms(expires_unix_ms=now_ms + DURATION_S_MAX * 1000))
        caller = request.caller = Caller(known.key, known.secret)
        request.details = {"name": known.key.name, "parents": known.key.session.granting}
        is_secure = attempt.redirect_uri.startswith("https:")
        root = console_root(request.headers)
        fields = self._callers.session_fields(caller, root, is_secure=is_secure)
        no_seed = seed_cookie("", root, is_secure=is_secure)
        return web.Response(status=204, headers=[*fields.items(), ("Set-Cookie", no_seed)])

    async def _offered(self, name: str) -> KnownProvider:
        found = await self._identities.named(name)
        if not found.client.provider.console:
            raise NotFound("provider", name)
        return found

    def _attempt(self, request: web.BaseRequest, provider: str, seed: str) -> LoginAttempt:
        # The gatekeeper has checked that this is the node's own origin, as the browser sees it through any proxy.
        if not (origin := request.headers.get("Origin")):
            raise RequestInvalid("Origin", "this login is for browsers; programs use AssumeRoleWithWebIdentity")
        redirect_uri = f"{origin}{console_root(request.headers)}/ui/login/{provider}"
        return LoginAttempt(self._services.settings.cluster.secret, seed, redirect_uri)
