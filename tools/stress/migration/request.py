"""One request, and whether a store allows it."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from botocore.exceptions import ClientError

ALLOW, DENY = "allow", "deny"
#: Stands for the id of a version or multipart upload that the root user creates just before the request.
FRESH = "fresh"


class Request(NamedTuple):
    """A call of boto3. headers: further ones, which are not signed."""

    operation: str
    arguments: dict[str, Any]
    headers: Mapping[str, str] = {}

    @property
    def place(self) -> str:
        """The bucket and the file or prefix."""
        return "/".join(self.arguments[one] for one in ("Bucket", "Key", "Prefix") if one in self.arguments)

    def outcome(self, caller: Any, root: Any) -> str:
        """Send it; return ALLOW, DENY, or the code of an error that shows neither."""
        arguments = dict(self.arguments)
        for field, create in (("VersionId", root.put_object), ("UploadId", root.create_multipart_upload)):
            if arguments.get(field) == FRESH:
                arguments[field] = create(Bucket=arguments["Bucket"], Key=arguments["Key"])[field]
        caller.meta.events.register("before-send", lambda request, **_: request.headers.update(self.headers), "own")
        try:
            response = getattr(caller, self.operation)(**arguments)
        except ClientError as error:
            status = error.response["ResponseMetadata"]["HTTPStatusCode"]
            return {403: DENY, 404: ALLOW, 409: ALLOW}.get(status, str(error.response["Error"]["Code"]))
        finally:
            caller.meta.events.unregister("before-send", unique_id="own")
        if "Body" in response:
            response["Body"].read()
        return DENY if response.get("Errors") else ALLOW
