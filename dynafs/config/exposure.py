"""What changes in the settings of a node with `--data` when other machines can reach it."""

from dynafs.config.addresses import is_loopback, joined, split_address
from dynafs.config.defaults import LOOPBACK
from dynafs.config.interfaces import EVERY_HOST
from dynafs.config.overrides import Tables
from dynafs.config.sections import Settings
from dynafs.core.ring.names import is_address


def listen_host(advertised: str) -> str:
    """Return the default host to listen on. All interfaces, because the advertised address may be translated."""
    if not advertised:
        return LOOPBACK
    if is_address(address := joined(advertised, 1)) and is_loopback(address):
        return advertised
    return EVERY_HOST


def advertising(host: str, peer_listen: str) -> Tables:
    """Return the settings of a node that peers reach at this host, even if it began on loopback."""
    if not host or not is_address(peer_listen):
        return {}
    _, port = split_address(peer_listen)
    listen = joined(listen_host(host), port) if is_loopback(peer_listen) else peer_listen
    return {"node": {"advertise": joined(host, port), "listen": listen}}


def needs_certificate(draft: Settings) -> bool:
    """Return whether other machines can reach HTTP or S3, and the operator has not decided about TLS."""
    http = draft.http
    s3 = draft.s3
    addresses = (http.listen, http.shared_listen, s3.listen, s3.shared_listen)
    is_public = any(is_address(address) and not is_loopback(address) for address in addresses)
    return is_public and not (http.tls_certificate or http.allow_plain or http.insecure)
