"""The operations on objects that all APIs share, and their authorization.

Problem: there are ten ways to write a file and five to read one. If each assembles its own steps, they disagree.

Rule: the native API, S3 and the simulator describe what the client wants (`requests`) and call one
service (`files`, `multipart`, `deletion`). It looks up the bucket, guards against its deletion, and chooses the quorum,
the chunk size and the versions to replace (`planner`). Handlers parse and render. They pass every name to
`authorization` first; that is a call of its own so that a router can refuse a request before reading its body. Nothing
here knows HTTP.

Alternatives: translating S3 requests into native ones parses everything twice, and leaves out the simulator. A
middleware pipeline costs small requests a call for each stage.

Tested by tests/suites/contract, which holds every way to write to the same rules in each kind of bucket, and in the
simulator.
"""

from dynafs.objects.contents.chunker import BodyInfo
from dynafs.objects.contents.file_keys import SSE_S3, Encryption
from dynafs.objects.contents.moves import UNCHANGED, Attributes
from dynafs.objects.gateway.authorization import Authorizer
from dynafs.objects.gateway.files import FileGateway
from dynafs.objects.gateway.multipart import MultipartGateway
from dynafs.objects.gateway.requests import CopySource, QuorumOverride, Replaces, Write, Written

__all__ = [
    "SSE_S3",
    "UNCHANGED",
    "Attributes",
    "Authorizer",
    "BodyInfo",
    "CopySource",
    "Encryption",
    "FileGateway",
    "MultipartGateway",
    "QuorumOverride",
    "Replaces",
    "Write",
    "Written",
]
