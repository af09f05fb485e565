"""The host names of sites."""

import socket
from urllib.parse import urlsplit

from dynafs.config import Settings, split_address
from dynafs.core.files.name import BUCKET_PATTERN
from dynafs.http.access.origins import DEFAULT_PORTS, authority_of


class SiteHosts:
    """Maps host names to buckets and back.

    No site is served under an IP address or a name of the console, because browsers share cookies among all ports of a
    host.
    """

    def __init__(self, settings: Settings) -> None:
        self._settings = settings.website
        http = settings.http
        addresses = [http.listen, http.shared_listen, http.advertise, settings.node.listen, settings.node.advertise]
        addresses += [*settings.cluster.seeds, *(member.address for member in settings.cluster.members)]
        own = ["localhost", socket.gethostname(), *http.allowed_hosts, *http.tls_names]
        own += [split_address(address)[0] for address in addresses if address]
        self._own = set(map(_canonical, own))
        self._domains = [_canonical(domain) for domain in self._settings.domains]

    def bucket(self, authority: str) -> str | None:
        """Return the bucket that HOST or HOST:PORT names, None if no site can have this host."""
        found = authority_of(authority)
        if found is None or found.is_ip or found.host in self._own:
            return None
        name = min((found.host.removesuffix(f".{domain}") for domain in self._domains), key=len, default=found.host)
        return name if BUCKET_PATTERN.fullmatch(name) else None

    def urls(self, bucket: str) -> tuple[str, ...]:
        """Return the addresses of a bucket's site; none if this node does not serve it."""
        if not self._settings.listen:
            return ()
        public = urlsplit(self._settings.public_url or f"http://{self._settings.listen}")
        port = "" if public.port in (None, DEFAULT_PORTS[public.scheme]) else f":{public.port}"
        domains = [public.hostname] if self._settings.public_url else self._domains
        hosts = [f"{bucket}.{domain}" for domain in domains]
        if "." in bucket or not domains:
            hosts.insert(0, bucket)
        return tuple(f"{public.scheme}://{host}{port}/" for host in hosts if self.bucket(host) == bucket)


def _canonical(name: str) -> str:
    return name.lower().removesuffix(".")
