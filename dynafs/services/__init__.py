"""Every service of one node, composed over the ports; used by the HTTP server, `launch/node.py` and the simulator.

Each module composes one layer on top of the one before it: `dependencies`, `requests`, `gateway`, `healing`,
`placement`, `operations`, `running`. A layer is a subclass, so it can name only the services below it, while callers
see one flat `Services`.
"""

from dynafs.services.dependencies import Dependencies
from dynafs.services.running import Services

__all__ = ["Dependencies", "Services"]
