"""Documents of a bucket's default encryption. Pure."""

from dynafs.mirror.s3.documents import Document, at

_DEFAULT = "ApplyServerSideEncryptionByDefault"


def algorithm_of(document: Document | None) -> str | None:
    """Return the algorithm that new files get, None if they stay plain."""
    algorithm: str | None = at(document, "Rule", _DEFAULT, "SSEAlgorithm")
    return algorithm or None


def simpler(document: Document) -> list[Document]:
    """Return what still encrypts on a store that refuses a document, the closest first."""
    if algorithm_of(document) is None:
        return []
    found: list[Document] = []
    for default in (document["Rule"][_DEFAULT], {"SSEAlgorithm": algorithm_of(document)}, {"SSEAlgorithm": "AES256"}):
        if (one := {"Rule": {_DEFAULT: default}}) not in (document, *found):
            found.append(one)
    return found
