"""Native requests as policies see them."""

from dynafs.access import Action
from dynafs.files import Version
from dynafs.gateway import Attributes
from dynafs.http.access.callers import Caller
from dynafs.http.access.conditions import (
    AUTH_TYPE,
    METADATA,
    PRECONDITIONS,
    Values,
    client_values,
    metadata_facts,
    precondition_facts,
)
from dynafs.http.access.permissions import Access
from dynafs.http.access.permit import Permit
from dynafs.http.fields import Headers
from dynafs.http.upload_headers import metadata_of
from dynafs.services import Services


def access_of(
    services: Services, caller: Caller, peer: str, headers: Headers, query: str = "", *, is_put: bool = False
) -> Access:
    """Return the permissions of a request; handlers add what its parameters say. query: raw, with any signature.
    is_put: the metadata in its headers is stored."""

    def context(name: str) -> Values:
        if name in PRECONDITIONS:
            return precondition_facts(headers)[name]
        if is_put and name.startswith(METADATA):
            return metadata_facts(metadata_of(headers)).get(name, ())
        if name == AUTH_TYPE and caller.is_known:
            return ("REST-QUERY-STRING" if "signature=" in query and "Authorization" not in headers else "REST-HEADER",)
        return client_values(services.settings.http, peer, headers, name)

    return Access(services, Permit(services, caller), context)


async def as_listed(access: Access, listing: Action, bucket: str, path: str, version: Version) -> Version:
    """Return a listed version, without its metadata if policies keep the caller from getting it."""
    if not (version.user_metadata or version.header_fields):
        return version
    reading = Action.GET_FILE if listing is Action.LIST_FILES else Action.GET_VERSION
    if await access.includes(listing, reading, bucket, path, file=version):
        return version
    return Attributes(metadata={}, header_fields={}, keeps_date=True).of(version)
