"""Native requests as policies see them."""

import time

from dynafs.core.access import Action
from dynafs.core.access.policy.condition_keys import SIGNATURE_AGE
from dynafs.core.access.signed_url import SIGNED_AT
from dynafs.core.files import Version
from dynafs.core.files.acls import PRIVATE, acl_of
from dynafs.http.access.callers import Caller
from dynafs.http.access.conditions import (
    AUTH_TYPE,
    METADATA,
    PRECONDITIONS,
    Values,
    age_facts,
    client_values,
    metadata_facts,
    precondition_facts,
)
from dynafs.http.access.permissions import Access
from dynafs.http.access.permit import Permit
from dynafs.http.access.proxies import Peer
from dynafs.http.headers.fields import Headers
from dynafs.http.headers.upload_headers import metadata_of
from dynafs.http.routing.parameters import query_pairs
from dynafs.objects.gateway import Attributes
from dynafs.services import Services


def access_of(
    services: Services, caller: Caller, peer: Peer, headers: Headers, query: str = "", *, is_put: bool = False
) -> Access:
    """Return the permissions of a request. Handlers add the facts that come from its parameters.

    query: the raw query, including any signature.
    is_put: whether the metadata in the request's headers will be stored.
    """
    # To policies, a link to a folder is a URL that was signed when it was made. It stores no metadata.
    is_link = caller.link is not None or ("signature=" in query and "Authorization" not in headers)
    is_put = is_put and caller.link is None
    # A long request is checked again, and must not age meanwhile.
    received_s = time.time() if is_link else 0

    def context(name: str) -> Values:
        if name in PRECONDITIONS:
            return precondition_facts(headers)[name]
        if is_put and name.startswith(METADATA):
            return metadata_facts(metadata_of(headers)).get(name, ())
        if name == AUTH_TYPE and caller.is_known:
            return ("REST-QUERY-STRING" if is_link else "REST-HEADER",)
        if name == SIGNATURE_AGE and is_link:
            if caller.link is not None:
                return age_facts(str(caller.link.created_unix_ms // 1000), received_s)[name]
            return age_facts(dict(query_pairs(query)).get(SIGNED_AT, ""), received_s)[name]
        return client_values(services.settings.http, peer, headers, name)

    return Access(services, Permit(services, caller), context)


async def as_listed(access: Access, listing: Action, bucket: str, path: str, version: Version) -> Version:
    """Return a listed version, without its metadata if policies or its ACL keep the caller from getting it."""
    if not (version.user_metadata or version.header_fields):
        return version
    reading = Action.GET_FILE if listing is Action.LIST_FILES else Action.GET_VERSION
    is_closed = acl_of(version) == PRIVATE or (
        reading is Action.GET_VERSION and (await access.services.bucket_policies.acl_rules(bucket)).hides_old_versions
    )
    is_hidden = is_closed and not await access.allows(reading, bucket, path, file=version)
    if not is_hidden and await access.includes(listing, reading, bucket, path, file=version):
        return version
    return without_metadata(version)


def without_metadata(version: Version) -> Version:
    """Return what a listing shows of a version that the caller may not get."""
    return Attributes(metadata={}, header_fields={}, keeps_date=True).of(version)
