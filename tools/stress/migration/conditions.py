"""Conditions that the two stores evaluate differently. After the import, a request must have the same outcome on both,
unless the report has a note on that very policy."""

from typing import Any, NamedTuple

from tools.stress.migration.request import FRESH, Request

USER, SECRET, BUCKET = "prober", "prober-secret", "probes"
_CLASS, _TAG_KEYS, _REFERER = "s3:x-amz-storage-class", "s3:RequestObjectTagKeys", "aws:Referer"


class Case(NamedTuple):
    """A condition on everything in one folder. may_differ: no rewriting helps, so the import must print a note."""

    effect: str
    condition: dict[str, dict[str, Any]]
    may_differ: bool = False

    def statements(self, name: str) -> list[dict[str, object]]:
        """Return its policy."""
        allowed: dict[str, object] = {
            "Effect": "Allow",
            "Action": "s3:*",
            "Resource": f"arn:aws:s3:::{BUCKET}/{name}/*",
        }
        tested = {**allowed, "Effect": self.effect, "Condition": self.condition}
        return [tested] if self.effect == "Allow" else [allowed, tested]


#: {name of the policy and of its folder: case}
CASES = {
    "behind-proxy": Case("Allow", {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}, may_differ=True),
    "with-tls": Case("Allow", {"Bool": {"aws:SecureTransport": "true"}}, may_differ=True),
    "tag-name": Case("Allow", {"StringEquals": {"s3:RequestObjectTag/Team": "a"}}, may_differ=True),
    "any-class": Case("Deny", {"ForAnyValue:StringNotEquals": {_CLASS: "STANDARD"}}),
    "all-tags": Case("Deny", {"ForAllValues:StringNotEquals": {_TAG_KEYS: "team"}}),
    "all-tags-like": Case("Allow", {"ForAllValues:StringNotLike": {_TAG_KEYS: "t*"}}),
    "null-referer": Case("Allow", {"Null": {_REFERER: True}}),
    "not-null-referer": Case("Deny", {"Null": {_REFERER: False}}),
    "any-referer": Case("Deny", {"StringLike": {_REFERER: "*"}}),
    "all-referers": Case("Allow", {"ForAllValues:StringEquals": {_REFERER: "https://example.com/"}}),
    "no-version": Case("Allow", {"StringEquals": {"s3:versionid": ""}}),
    "some-version": Case("Deny", {"StringNotEquals": {"s3:versionid": ""}}),
    "missing-number": Case("Allow", {"NumericNotEquals": {"s3:max-keys": 5}}),
    "signature-age": Case("Deny", {"NumericGreaterThan": {"s3:signatureAge": 600_000}}),
}


def requests_in(name: str) -> list[Request]:
    """Return the requests that try a case."""
    file = {"Bucket": BUCKET, "Key": f"{name}/a"}
    headers = [{}, {"X-Forwarded-For": "192.0.2.1"}, {"Referer": "https://example.com/"}, {"Referer": "other"}]
    return [
        *(Request("put_object", file, one) for one in headers),
        *(Request("put_object", {**file, "Tagging": tags}) for tags in ("team=a", "team=a&x=b", "x=b")),
        *(Request("put_object", {**file, "StorageClass": one}) for one in ("STANDARD", "REDUCED_REDUNDANCY")),
        Request("delete_object", file),
        Request("delete_object", {**file, "VersionId": FRESH}),
    ]
