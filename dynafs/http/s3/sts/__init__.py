"""Amazon's Security Token Service, version 2011-06-15, at `POST /` of the S3 port: it issues sessions."""

from dynafs.http.s3.sts.endpoint import StsEndpoint
from dynafs.http.s3.sts.errors import STS, error_response

__all__ = ["STS", "StsEndpoint", "error_response"]
