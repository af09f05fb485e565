"""The body of a request to stage a change, as a change of the ring."""

from dynafs.api.operating.ring_changes import Join, Leave, Replace, SetCode, SetCopies, SetWeight, SetZone
from dynafs.core.ring.change import Change


def change_of(body: Join | Leave | Replace | SetWeight | SetZone | SetCopies | SetCode) -> Change:
    """Return the change that a body describes. Its values are not checked yet."""
    match body:
        case Join():
            return Change("join", body.node, weight=body.weight, zone=body.zone, address=body.address)
        case Leave():
            return Change("leave", body.node)
        case Replace():
            return Change("replace", body.node, body.by, body.weight, body.zone, body.address)
        case SetWeight():
            return Change("weight", body.node, weight=body.weight)
        case SetZone():
            return Change("zone", body.node, zone=body.zone)
        case SetCopies():
            return Change("copies", "", copies=body.copies)
        case SetCode():
            return Change("code", "", code=body.code)
