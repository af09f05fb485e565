"""Where a client finds this node's APIs, judged by the address that it used.

That address evidently works, also through a proxy or a load balancer, so links keep it. Only a loopback address gives
way to the advertised one: nobody else could open such a link.
"""

from urllib.parse import urlsplit

from aiohttp import web

from dynafs.api.keys import Endpoints
from dynafs.config import Settings, is_loopback, joined, split_address
from dynafs.config.client_addresses import S3_REGION, advertised_host, http_url, s3_url
from dynafs.config.defaults import LOOPBACK
from dynafs.http.access.origins import authority_of
from dynafs.http.headers.forwarded import forwarded_part, uses_tls


def endpoints_for(settings: Settings, request: web.BaseRequest) -> Endpoints:
    """Return the endpoints for the sender of a request."""
    authority = forwarded_part(request.headers, "Host") or request.headers.get("Host", "")
    return endpoints_seen_from(settings, "https" if uses_tls(request) else "http", authority)


def endpoints_seen_from(settings: Settings, scheme: str, authority: str) -> Endpoints:
    """Return the endpoints for a client that reached the native API at SCHEME://AUTHORITY."""
    http = settings.http
    s3 = settings.s3
    advertised = advertised_host(settings)
    own_ports = [split_address(address)[1] for address in (http.listen, http.shared_listen) if address]
    seen = authority_of(authority)
    host, port = seen.with_port_of(scheme) if seen else (LOOPBACK, own_ports[0])
    url = f"{scheme}://{authority}"
    is_direct = scheme == http.scheme and port in own_ports
    if seen is None or (advertised and is_direct and is_loopback(joined(host, 1))):
        host = advertised or host
        url = http_url(settings, host)
        is_direct = urlsplit(url).port in own_ports
    s3_endpoint = s3_url(settings, host)
    is_guessed = bool(s3_endpoint) and not is_direct and not s3.public_url
    if is_guessed and s3.domains and seen is not None and seen.port is None:
        s3_endpoint = f"{scheme}://{s3.domains[0]}"  # a proxy on the default port tells the APIs apart by name
    return Endpoints(url, s3_endpoint, s3.region or S3_REGION, s3.domains, is_guessed, http.has_own_authority)
