"""DynafsClient: files, listings, and everything that operators do."""

from dynafs.client.audit import AuditCalls
from dynafs.client.files import FileClient
from dynafs.client.inspection import InspectionCalls
from dynafs.client.keys import KeyCalls
from dynafs.client.lifecycle import LifecycleCalls
from dynafs.client.links import LinkCalls
from dynafs.client.notifications import NotificationCalls
from dynafs.client.oidc import ProviderCalls
from dynafs.client.operating import OperatorCalls
from dynafs.client.policies import PolicyCalls
from dynafs.client.public import PublicCalls
from dynafs.client.teams import TeamCalls
from dynafs.client.trace import TraceCalls
from dynafs.client.trash import TrashCalls


class DynafsClient(
    FileClient,
    AuditCalls,
    TrashCalls,
    LifecycleCalls,
    OperatorCalls,
    KeyCalls,
    PolicyCalls,
    TeamCalls,
    ProviderCalls,
    InspectionCalls,
    NotificationCalls,
    TraceCalls,
    PublicCalls,
    LinkCalls,
):
    """A client of the whole cluster. Use it as an async context manager.

    Requests go to one node, except that files are read from their owners.
    """
