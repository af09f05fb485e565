"""Checks of the settings: ranges of numbers, names, addresses, and settings that must fit together."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from ipaddress import ip_network
from typing import Annotated, get_args, get_origin

from msgspec import Meta

from dynafs.config.addresses import is_loopback, is_unspecified, split_address
from dynafs.config.defaults import gossip_port_for
from dynafs.config.master_key import check_encryption
from dynafs.config.problems import Problems
from dynafs.config.sections import Section, Settings, fields_of
from dynafs.core.files.layout import read_size_bytes
from dynafs.core.files.name import BUCKET_PATTERN
from dynafs.core.quorum.policy import QuorumPolicy
from dynafs.core.ring.keyspace import PARTITION_COUNT_MAX
from dynafs.core.ring.names import checked_address, checked_label, checked_node, excerpt, is_address, is_host
from dynafs.errors import PolicyRefused, RequestInvalid
from dynafs.errors.counts import counted

SECRET_SIZE_BYTES_MIN = 16
#: Keeps a request with a token below the smallest configurable limits for headers.
TOKEN_LENGTH_MAX = 512
_SCHEME = re.compile(r"[a-z][a-z0-9+.-]*://")
_ORIGIN_PATTERN = re.compile(r"([a-z0-9+.*?-]+://)?[\w.:\[\]*?-]+", re.ASCII)


def check_settings(settings: Settings) -> None:
    """Check the settings. Raises ConfigError, which lists all problems."""
    problems = Problems()
    check_sections(settings, problems)
    problems.raise_if_any()


def check_sections(settings: Settings, problems: Problems) -> None:
    """Add all problems of the settings to `problems`."""
    for field, value, limits in ranged_numbers(settings):
        if _is_within(value, limits):
            continue
        if field == "node.gossip_port" and value == gossip_port_for(settings.node.listen):
            problems.add("node.listen", f"gossip would need port {value}; use a lower port, or set node.gossip_port")
        else:
            problems.add(field, f"use {limits.ge:.15g} to {limits.le:.15g}, not {value:.15g}")
    for check in (
        _check_names,
        _check_secrets,
        _check_addresses,
        _check_public_url,
        _check_cluster,
        _check_access,
        _check_seal,
        _check_limits,
        _check_audit,
        _check_outbound,
        _check_website,
        check_encryption,
    ):
        check(settings, problems)


def ranged_numbers(section: Section, path: str = "") -> Iterator[tuple[str, float, Meta]]:
    """Yield (field, value, range) for every number in a section and its subsections."""
    for info in fields_of(type(section)):
        where = f"{path}.{info.name}".lstrip(".")
        value = getattr(section, info.name)
        if isinstance(value, Section):
            yield from ranged_numbers(value, where)
        elif isinstance(value, tuple):
            for number, item in enumerate(value, 1):
                if isinstance(item, Section):
                    yield from ranged_numbers(item, f"{where} {number}")
        elif get_origin(info.type) is Annotated:
            yield where, value, get_args(info.type)[1]


def _is_within(value: float, limits: Meta) -> bool:
    # False for NaN as well.
    return bool(limits.ge is not None and limits.le is not None and limits.ge <= value <= limits.le)


def _check_names(settings: Settings, problems: Problems) -> None:
    node = settings.node
    cluster = settings.cluster
    for field, name in (("node.name", node.name), ("node.machine", node.machine), ("node.disk", node.disk)):
        if name:
            problems.check(field, checked_node, name)
    if node.disk and not node.machine:
        problems.add("node.disk", "needs node.machine, because it names a disk of that machine")
    problems.check("node.zone", checked_label, node.zone)
    problems.check("cluster.id", checked_label, cluster.id)
    if not node.data_dir or not node.data_dir.isprintable():
        problems.add("node.data_dir", f"name a directory, not {excerpt(node.data_dir)}")
    _check_member_names(settings, problems)
    named = (
        ("http.allowed_hosts", settings.http.allowed_hosts),
        ("s3.domains", settings.s3.domains),
        ("website.domains", settings.website.domains),
        ("http.tls_names", settings.http.tls_names),
    )
    for field, hosts in named:
        for host in hosts:
            bare = f"[{host}]" if ":" in host and not host.startswith("[") else host
            if not is_host(bare):
                problems.add(field, f"{excerpt(host)} is not a host name; omit scheme and port")
    for origin in settings.s3.allowed_origins:
        if not is_origin(origin):
            problems.add("s3.allowed_origins", f'{excerpt(origin)}: use "*" or https://HOST, with :PORT if it has one')
    for field, values in (*named, ("cluster.seeds", cluster.seeds)):
        if twice := _repeated(value.lower() for value in values):
            problems.add(field, f"{', '.join(map(excerpt, twice))} is listed twice")


def _check_member_names(settings: Settings, problems: Problems) -> None:
    for number, member in enumerate(settings.cluster.members, 1):
        if not _is_derived(settings, member.node, settings.node.name):
            problems.check(f"cluster.members {number}.node", checked_node, member.node)
        # Unlike a name or an address, a zone is checked in [node] even if it is empty.
        if len(settings.cluster.members) > 1 or member.zone != settings.node.zone:
            problems.check(f"cluster.members {number}.zone", checked_label, member.zone)


def _is_derived(settings: Settings, of_member: str, of_node: str) -> bool:
    """Return whether a value of the only member repeats one of [node], where it is checked.

    A single node gets its member list from there, so the operator may never have written one.
    """
    return len(settings.cluster.members) == 1 and bool(of_node) and of_member == of_node


def is_origin(text: str) -> bool:
    """Return whether a text is the origin of a web page or an app, or a pattern of origins."""
    if "*" in text or "?" in text:
        return _ORIGIN_PATTERN.fullmatch(text) is not None
    return _SCHEME.match(text) is not None and is_host(_host_in(text))


def _host_in(origin: str) -> str:
    """Return the host of SCHEME://HOST:PORT."""
    rest = origin.partition("://")[2]
    return rest.rpartition(":")[0] if rest.rpartition(":")[2].isdecimal() else rest


def _check_secrets(settings: Settings, problems: Problems) -> None:
    secret = settings.cluster.secret
    token = settings.http.token
    for field, value, variable in (
        ("cluster.secret", secret, "DYNAFS_CLUSTER_SECRET"),
        ("http.token", token, "DYNAFS_HTTP_TOKEN"),
    ):
        if value != value.strip() or not value.isprintable():
            problems.add(field, f"remove spaces at the ends and control characters; check {variable}, too")
    if secret.isprintable() and len(secret.encode()) < SECRET_SIZE_BYTES_MIN:
        problems.add(
            "cluster.secret",
            f"needs at least {SECRET_SIZE_BYTES_MIN} bytes; set it or DYNAFS_CLUSTER_SECRET "
            "(for example to the output of: openssl rand -hex 32)",
        )
    if " " in token or not token.isascii():
        problems.add("http.token", "use visible ASCII characters without spaces: it is sent in a header")
    if len(token) > TOKEN_LENGTH_MAX:
        problems.add("http.token", f"use at most {TOKEN_LENGTH_MAX} characters: it is sent in a header")
    if token and token == secret:
        problems.add("http.token", "must differ from cluster.secret, which clients must not have")


def _check_addresses(settings: Settings, problems: Problems) -> None:
    node = settings.node
    http = settings.http
    cluster = settings.cluster
    addresses = {"http.listen": http.listen}
    for number, member in enumerate(cluster.members, 1):
        if not _is_derived(settings, member.address, node.advertise):
            addresses[f"cluster.members {number}.address"] = member.address
    addresses |= {f"cluster.seeds {number}": seed for number, seed in enumerate(cluster.seeds, 1)}
    addresses |= {field: value for field, value in _optional_addresses(settings) if value}
    for field, address in addresses.items():
        if problems.check(field, checked_address, address) and field.startswith(
            ("cluster.", "http.advertise", "node.advertise")
        ):
            _check_callable(field, address, problems)
    if twice := _repeated(member.address.lower() for member in cluster.members):
        problems.add("cluster.members", f"two members have the same address: {', '.join(map(excerpt, twice))}")
    for field, address in _s3_addresses(settings):
        if address and address in (http.listen, http.shared_listen):
            problems.add(field, "must differ from the addresses of http: paths mean something else there")
    if settings.s3.listen and settings.s3.shared_listen == settings.s3.listen:
        problems.add("s3.shared_listen", "must differ from s3.listen, which belongs to this node alone")
    if http.shared_listen == http.listen:
        problems.add("http.shared_listen", "must differ from http.listen, which belongs to this node alone")
    peers = node.listen or next((m.address for m in cluster.members if m.node == node.name), "")
    if peers == http.listen:
        problems.add("http.listen", f"peers connect to {excerpt(peers)}; use another port for clients")
    if node.gossip_port and is_address(peers) and split_address(peers)[1] == node.gossip_port:
        problems.add("node.gossip_port", f"peers connect to port {node.gossip_port}; use another one for gossip")


def _check_public_url(settings: Settings, problems: Problems) -> None:
    for field, url in (("s3.public_url", settings.s3.public_url), ("website.public_url", settings.website.public_url)):
        scheme, _, rest = url.removesuffix("/").partition("://")
        if url and not (scheme in ("https", "http") and (is_host(rest) or is_address(rest))):
            problems.add(field, f"{excerpt(url)}: use https://HOST or http://HOST, with :PORT if it has one")


def _check_website(settings: Settings, problems: Problems) -> None:
    website = settings.website
    http = settings.http
    s3 = settings.s3
    # On a machine with several nodes no bind would fail, because these ports are shared.
    others = filter(is_address, (http.listen, http.shared_listen, s3.listen, s3.shared_listen))
    if is_address(website.listen) and any(_overlap(website.listen, other) for other in others):
        problems.add("website.listen", "must differ from the addresses of http and s3")
    host = _host_in(website.public_url.removesuffix("/")).lower()
    if host and website.domains and host not in map(str.lower, website.domains):
        problems.add("website.public_url", f"its host {excerpt(host)} must be one of website.domains")


def _overlap(one: str, other: str) -> bool:
    is_same_port = split_address(one)[1] == split_address(other)[1]
    return one == other or (is_same_port and (is_unspecified(one) or is_unspecified(other)))


def _check_audit(settings: Settings, problems: Problems) -> None:
    audit = settings.audit
    if audit.read_buckets and not audit.reads:
        problems.add("audit.reads", "set it to true, or remove audit.read_buckets")
    if audit.reads and not audit.enabled:
        problems.add("audit.enabled", "set it to true, or remove audit.reads")
    for bucket in audit.read_buckets:
        if not BUCKET_PATTERN.fullmatch(bucket):
            problems.add("audit.read_buckets", f"{excerpt(bucket)}: use the name of a bucket, without * or a path")


def _check_outbound(settings: Settings, problems: Problems) -> None:
    outbound = settings.outbound
    scheme, _, rest = outbound.proxy.removesuffix("/").partition("://")
    # Without the value, which may have a password.
    if outbound.proxy and not (scheme in ("https", "http") and (is_host(rest) or is_address(rest))):
        problems.add("outbound.proxy", "use http://HOST:PORT; a user and password go into outbound.proxy_secret")
    if outbound.proxy_secret and outbound.proxy_secret.find(":") < 1:
        problems.add("outbound.proxy_secret", "use USER:PASSWORD")
    if not outbound.proxy and (outbound.no_proxy or outbound.proxy_secret):
        problems.add("outbound.proxy", "set it, or remove the other settings of outbound")
    for entry in outbound.no_proxy:
        try:
            ip_network(entry, strict=False)
        except ValueError:
            if entry.startswith("[") or not is_host(entry.removeprefix(".")):
                problems.add(
                    "outbound.no_proxy", f"{excerpt(entry)}: use a domain, address or network, without * or port"
                )


def _check_callable(field: str, address: str, problems: Problems) -> None:
    if is_unspecified(address):
        problems.add(field, f"others cannot connect to {address}; name the node's host; only listen can be {address}")


def _s3_addresses(settings: Settings) -> tuple[tuple[str, str], ...]:
    return ("s3.listen", settings.s3.listen), ("s3.shared_listen", settings.s3.shared_listen)


def _optional_addresses(settings: Settings) -> tuple[tuple[str, str], ...]:
    node = settings.node
    http = settings.http
    return (
        ("node.advertise", node.advertise),
        ("node.listen", node.listen),
        ("http.shared_listen", http.shared_listen),
        ("http.advertise", http.advertise),
        *_s3_addresses(settings),
        ("website.listen", settings.website.listen),
    )


def _check_cluster(settings: Settings, problems: Problems) -> None:
    cluster = settings.cluster
    names = [m.node for m in settings.cluster.members]
    if settings.node.name not in names and not settings.node.listen:
        problems.add(
            "node.name",
            f"{excerpt(settings.node.name)} is not among cluster.members {names}; a joining node "
            "needs node.listen, the HOST:PORT for its peers",
        )
    if twice := _repeated(names):
        problems.add("cluster.members", f"two members have the same node name: {', '.join(map(excerpt, twice))}")
    if not names and not cluster.seeds:
        problems.add(
            "cluster.members",
            "list the nodes of a new cluster, or set cluster.seeds to join one, or cluster.n = 1 for a single node",
        )
    if names and cluster.n > len(names):
        listed = counted(len(names), "is", "are")
        problems.add("cluster.n", f"{cluster.n} replicas need {cluster.n} members, {listed} listed")
    if cluster.partitions & (cluster.partitions - 1):
        problems.add("cluster.partitions", f"use a power of two up to {PARTITION_COUNT_MAX}, not {cluster.partitions}")
    if cluster.n < 1:
        return  # no r or w could fit
    for check in (QuorumPolicy(cluster.n, cluster.r, cluster.w).check, settings.bucket_policy.check):
        try:
            check()
        except (PolicyRefused, RequestInvalid) as error:
            field, _, text = error.message.partition(": ")
            problems.add(f"cluster.{field}", text)


def _check_access(settings: Settings, problems: Problems) -> None:
    """Require a token and TLS if other machines can reach the node."""
    http = settings.http
    if bool(http.tls_certificate) != bool(http.tls_key):
        missing = "tls_key" if http.tls_certificate else "tls_certificate"
        problems.add(f"http.{missing}", "is missing; HTTPS needs both a certificate and its key")
    for proxy in http.trusted_proxies:
        try:
            ip_network(proxy)
        except ValueError:
            problems.add("http.trusted_proxies", f"{excerpt(proxy)}: use an IP address, or a network like 10.0.0.0/24")
    if http.insecure:
        return
    for field, address in (
        ("http.listen", http.listen),
        ("http.shared_listen", http.shared_listen),
        *_s3_addresses(settings),
    ):
        if is_address(address) and not is_loopback(address):
            if not http.token:
                problems.add(
                    field,
                    f"{address} can be reached from other machines; set http.token (or DYNAFS_HTTP_TOKEN), listen on "
                    "127.0.0.1, or start with --insecure",
                )
            if not http.has_tls and not http.allow_plain:
                problems.add(
                    "http.tls_certificate",
                    f"is missing: others on the way to {address} can read keys and objects; set it and http.tls_key, "
                    "use --plain-http (http.allow_plain) behind a TLS proxy, or start with --insecure",
                )


def _check_seal(settings: Settings, problems: Problems) -> None:
    """Require sealed connections if other machines can reach the node."""
    if settings.peers.seal != "never" or settings.http.insecure:
        return
    cluster = settings.cluster
    addresses = (settings.node.listen, *(member.address for member in cluster.members), *cluster.seeds)
    if public := [address for address in addresses if is_address(address) and not is_loopback(address)]:
        problems.add(
            "peers.seal",
            f'"never" lets everyone on the way to {public[0]} read and change all data; use "auto", or start with '
            "--insecure",
        )


def _check_limits(settings: Settings, problems: Problems) -> None:
    limits = settings.limits
    chunk = read_size_bytes(settings.cluster.chunk_size_bytes)
    for field in ("upload_seat_bytes", "upload_send_bytes", "download_bytes", "receive_bytes"):
        if getattr(limits, field) < chunk:
            problems.add(f"limits.{field}", f"must hold at least one chunk or slice of {chunk} bytes")
    http = settings.http
    if http.headers_pending_size_bytes_max < http.headers_total_size_bytes_max:
        problems.add(
            "http.headers_pending_size_bytes_max",
            f"must hold the headers of one request, {http.headers_total_size_bytes_max} bytes",
        )
    storage = settings.storage
    timeouts = settings.timeouts
    if not storage.soft_mark <= storage.hard_mark <= storage.reserve_mark:
        problems.add("storage.soft_mark", "soft_mark, hard_mark and reserve_mark must be in ascending order")
    if timeouts.reconnect_min_s > timeouts.reconnect_max_s:
        problems.add("timeouts.reconnect_min_s", "must not exceed reconnect_max_s")


def _repeated(values: Iterable[str]) -> list[str]:
    return [value for value, count in Counter(values).items() if value and count > 1]
