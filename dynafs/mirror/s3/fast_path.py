"""The requests that every file needs, on botocore's signer and HTTP session but without its service model.

Resolving the endpoint, serializing and parsing take half of the client's CPU time, which limits the rate of small
files. Arguments, responses and errors are those of the client, as far as the mirror uses them.
"""

from typing import Any
from urllib.parse import quote, urlencode

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSPreparedRequest, AWSRequest
from botocore.exceptions import ClientError
from botocore.httpsession import URLLib3Session
from botocore.parsers import create_parser
from botocore.utils import get_environ_proxies

METHODS = {"get_object": "GET", "head_object": "HEAD", "put_object": "PUT", "upload_part": "PUT"}
#: Up to this size, sending a body in vain costs less than the round trip of `Expect: 100-continue`.
SMALL_BYTES = 1 << 20
_QUERY = {"VersionId": "versionId", "PartNumber": "partNumber", "UploadId": "uploadId"}
_HEADERS = {
    "Range": "Range", "IfMatch": "If-Match", "IfNoneMatch": "If-None-Match", "ContentLength": "Content-Length",
    "ContentMD5": "Content-MD5",
}  # fmt: skip


class FastPath:
    """Takes each bucket's URL and region from the client's GetBucketVersioning, which has to come first."""

    def __init__(self, client: Any, credentials: Any, ca_bundle: str | None) -> None:
        self._meta, self._credentials, config = client.meta, credentials, client.meta.config
        self._http = URLLib3Session(
            verify=ca_bundle or True, proxies=get_environ_proxies(client.meta.endpoint_url),
            timeout=(config.connect_timeout, config.read_timeout), max_pool_connections=config.max_pool_connections,
        )  # fmt: skip
        self._routes: dict[str, tuple[str, str]] = {}
        client.meta.events.register_last("request-created.s3.GetBucketVersioning", self._learn_route)

    def _learn_route(self, request: Any, **_: Any) -> None:
        region = request.context.get("signing", {}).get("region") or self._meta.region_name
        self._routes[request.context["input_params"]["Bucket"]] = request.url.partition("?")[0].rstrip("/"), region

    def call(self, operation: str, arguments: dict[str, Any]) -> dict[str, Any]:
        """Send one of `METHODS`. The body of a GET is urllib3's response."""
        response = self._http.send(self._signed(METHODS[operation], arguments))
        headers = {name.lower(): value for name, value in response.raw.headers.itermerged()}
        if response.status_code >= 300:
            raw = {"status_code": response.status_code, "headers": headers, "body": response.content}
            raise ClientError(create_parser("rest-xml").parse(raw, None), self._meta.method_to_api_mapping[operation])
        return {
            "ResponseMetadata": {"HTTPHeaders": headers}, "Body": response.raw, "ETag": headers.get("etag", ""),
            "VersionId": headers.get("x-amz-version-id"), "PartsCount": headers.get("x-amz-mp-parts-count", 0),
        }  # fmt: skip

    def _signed(self, method: str, arguments: dict[str, Any]) -> Any:
        base, region = self._routes[arguments.pop("Bucket")]
        url, body = f"{base}/{quote(arguments.pop('Key'))}", arguments.pop("Body", None)
        if query := {field: arguments.pop(name) for name, field in _QUERY.items() if name in arguments}:
            url += f"?{urlencode(query, quote_via=quote)}"
        headers = arguments.pop("Headers", {}) | {_HEADERS[name]: str(value) for name, value in arguments.items()}
        if arguments.get("ContentLength", 0) > SMALL_BYTES:
            headers["Expect"] = "100-continue"
        request = AWSRequest(method, url, headers)
        request.context["client_config"] = self._meta.config
        S3SigV4Auth(self._credentials.get_frozen_credentials(), "s3", region).add_auth(request)
        signed = {name: value.encode() for name, value in request.headers.raw_items()}
        return AWSPreparedRequest(method, url, signed, body, stream_output=method == "GET")

    def close(self) -> None:
        """Close the connections."""
        self._http.close()
