"""The Content-Encoding of a file, which is kept as it was sent."""


def without_framing(value: str) -> str:
    """Return a value without `aws-chunked`, which describes the body of an upload and not the file."""
    codings = value.split(",")
    kept = [one for one in codings if one.strip(" \t").lower() != "aws-chunked"]
    return value if len(kept) == len(codings) else ",".join(kept).strip(" \t")
