"""What dynafs does with each request member in botocore's model of S3, and a value that shows it.

A key is the end of `Operation.Member.Nested`; the longest one applies. s3-compatibility.md lists ignored ones.
"""

import json
from base64 import b64encode

from dynafs.http.s3.checksums import SIZES_BYTES
from dynafs.http.s3.subresources.acl import ALL_USERS

PAST, FUTURE = "2001-01-01T00:00:00Z", "2101-01-01T00:00:00Z"
#: Stands for the modification time of the file `k`.
MODIFIED = object()
FAILED = "PreconditionFailed|412"
TAGS = [{"Key": "a", "Value": "b"}]
WRONG_CHECKSUMS = {f"Checksum{name.upper()}": b64encode(b"x" * size).decode() for name, size in SIZES_BYTES.items()}


def policy(action, resource):
    statement = {"Effect": "Allow", "Principal": "*", "Action": action, "Resource": f"arn:aws:s3:::{resource}"}
    return json.dumps({"Statement": [statement]})


#: The members of a plain request, for each operation that has them.
PLAIN = {
    "Bucket": "own",
    "Body": b"body",
    "CopySource": "own/k",
    "ObjectAttributes": ["ObjectParts"],
    "Delete": {"Objects": [{"Key": "written"}]},
    "AccessControlPolicy": {"Grants": [{"Grantee": {"Type": "Group", "URI": ALL_USERS}, "Permission": "READ"}]},
    "CORSConfiguration": {"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]},
    "CreateBucketConfiguration": {"Tags": TAGS},
    "LifecycleConfiguration": {
        "Rules": [{"Status": "Disabled", "Filter": {}, "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1}}]
    },
    "NotificationConfiguration": {
        "QueueConfigurations": [
            {
                "QueueArn": "arn:minio:sqs::app:webhook",
                "Events": ["s3:ObjectCreated:*"],
                "Filter": {"Key": {"FilterRules": [{"Name": "prefix", "Value": "unused/"}]}},
            }
        ]
    },
    "LegalHold": {"Status": "ON"},
    "ObjectLockConfiguration": {
        "ObjectLockEnabled": "Enabled",
        "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}},
    },
    "Retention": {"Mode": "GOVERNANCE", "RetainUntilDate": FUTURE},
    "OwnershipControls": {"Rules": [{"ObjectOwnership": "ObjectWriter"}]},
    "Policy": policy("s3:GetObject", "own/*"),
    "PublicAccessBlockConfiguration": {},
    "ServerSideEncryptionConfiguration": {
        "Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]
    },
    "VersioningConfiguration": {"Status": "Suspended"},
    "WebsiteConfiguration": {"IndexDocument": {"Suffix": "a"}, "RoutingRules": [{"Redirect": {"HostName": "a"}}]},
}
PLAIN_BY_OPERATION = {
    "CopyObject": {"MetadataDirective": "REPLACE", "TaggingDirective": "REPLACE"},
    "PutBucketTagging": {"Tagging": {"TagSet": TAGS}},
    "PutObjectTagging": {"Tagging": {"TagSet": TAGS}},
    "UploadPart": {"PartNumber": 1},
    "UploadPartCopy": {"PartNumber": 1},
    "ListMultipartUploads": {"KeyMarker": "a"},
}

_STORED_HEADERS = ("CacheControl", "ContentDisposition", "ContentEncoding", "ContentLanguage", "ContentType")
_BLOCKS = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")
#: Honoured. {member: a value that changes the response or what is stored}
EFFECTIVE = {
    "Rules.BucketKeyEnabled": True,
    "BlockedEncryptionTypes.EncryptionType": "SSE-C",
    **{prefix + name: "text/other" for name in _STORED_HEADERS for prefix in ("", "Response")},
    **dict.fromkeys(("Expires", "ResponseExpires", "Expiration.Date"), FUTURE),
    **dict.fromkeys(("Marker", "KeyMarker", "StartAfter", "ListBuckets.ContinuationToken", "Prefix"), "p"),
    **dict.fromkeys(("MaxBuckets", "MaxKeys", "MaxParts", "MaxUploads"), 0),
    **dict.fromkeys(("Quiet", "FetchOwner", *_BLOCKS), True),
    **dict.fromkeys(("Days", "DaysAfterInitiation", "MaxAgeSeconds", "PartNumber", "PartNumberMarker"), 2),
    **dict.fromkeys(("TagSet.Key", "Tags.Key", "Objects.Key", "Value", "Rules.ID", "CORSRules.ID"), "other"),
    **dict.fromkeys(("AllowedHeaders", "AllowedOrigins", "ExposeHeaders"), "other"),
    **dict.fromkeys(("BucketRegion", "LocationConstraint"), "ap-south-1"),
    **dict.fromkeys(("CopyObject.ChecksumAlgorithm", "CreateMultipartUpload.ChecksumAlgorithm"), "SHA256"),
    **dict.fromkeys(("MetadataDirective", "TaggingDirective"), "COPY"),
    **dict.fromkeys(("Range", "CopySourceRange"), "bytes=0-1"),
    **{f"NoncurrentVersionExpiration.{name}": 2 for name in ("NoncurrentDays", "NewerNoncurrentVersions")},
    **dict.fromkeys(("Suffix", "ErrorDocument.Key", "KeyPrefixEquals", "Redirect.HostName"), "other"),
    **dict.fromkeys(("ReplaceKeyWith", "ReplaceKeyPrefixWith", "WebsiteRedirectLocation"), "/other"),
    "HttpErrorCodeReturnedEquals": "404",
    "HttpRedirectCode": "307",
    "Redirect.Protocol": "https",
    "ACL": "public-read-write",
    "AllowedMethods": "PUT",
    "Body": b"other",
    "ChecksumMode": "ENABLED",
    "ContentEncoding": "gzip",
    "ContinuationToken": "cA==",
    "CreateMultipartUpload.ChecksumType": "FULL_OBJECT",
    "Delimiter": "/",
    "EncodingType": "url",
    "ExpiredObjectDeleteMarker": True,
    "QueueConfigurations.Id": "other",
    "QueueConfigurations.Events": "s3:ObjectRemoved:*",
    "FilterRules.Name": "suffix",
    "LegalHold.Status": "OFF",
    "Mode": "COMPLIANCE",
    "ObjectLockEnabledForBucket": True,
    "Years": 2,
    "Metadata": {"a": "b"},
    "ObjectAttributes": "ETag",
    "ObjectOwnership": "BucketOwnerPreferred",
    "Permission": "WRITE",
    "Policy": policy("s3:ListBucket", "own"),
    "Rules.Status": "Enabled",
    "Tagging": "c=d",
    "TransitionDefaultMinimumObjectSize": "varies_by_storage_class",
    "UploadIdMarker": "0" * 24,
}

#: Honoured. {member: (a value that must make the request fail, a pattern for the error code)}
CHECKED = {
    **{name: (value, "BadDigest") for name, value in WRONG_CHECKSUMS.items()},
    **{f"Parts.{name}": (value, "InvalidPart|InvalidRequest") for name, value in WRONG_CHECKSUMS.items()},
    **{
        f"CompleteMultipartUpload.{name}": (value, "BadDigest|InvalidRequest")
        for name, value in WRONG_CHECKSUMS.items()
    },
    **dict.fromkeys(("ExpectedBucketOwner", "ExpectedSourceBucketOwner"), ("other", "AccessDenied|403")),
    **dict.fromkeys(("IfMatch", "CopySourceIfMatch", "Objects.ETag"), ('"other"', FAILED)),
    **dict.fromkeys(("IfNoneMatch", "CopySourceIfNoneMatch"), ("*", f"{FAILED}|304")),
    **dict.fromkeys(("IfModifiedSince", "CopySourceIfModifiedSince"), (MODIFIED, f"{FAILED}|304")),
    **dict.fromkeys(("IfUnmodifiedSince", "CopySourceIfUnmodifiedSince"), (PAST, FAILED)),
    **dict.fromkeys(("IfMatchInitiatedTime", "IfMatchLastModifiedTime", "LastModifiedTime"), (PAST, FAILED)),
    **dict.fromkeys(("IfMatchSize", "Objects.Size"), (99, FAILED)),
    **dict.fromkeys(("GetObject.PartNumber", "HeadObject.PartNumber", "Parts.PartNumber"), (2, "InvalidPart|400")),
    # The plain rule aborts uploads, which have neither tags nor a size; see test_lifecycle_filters.py.
    **dict.fromkeys(("Tag.Key", "And.Tags.Key"), (None, "InvalidRequest")),
    **dict.fromkeys(("ObjectSizeGreaterThan", "ObjectSizeLessThan"), (None, "InvalidRequest")),
    **dict.fromkeys(("Tag.Value", "And.Tags.Value"), (None, "MalformedXML")),
    # One of them alone is incomplete; see encryption/test_customer_keys.py.
    **{
        f"{side}SSECustomer{name}": (None, "InvalidArgument|400")
        for side in ("", "CopySource")
        for name in ("Algorithm", "Key", "KeyMD5")
    },
    # They exclude the documents of the plain request; see tests/http/website.
    **dict.fromkeys(("RedirectAllRequestsTo.HostName", "RedirectAllRequestsTo.Protocol"), (None, "InvalidArgument")),
    "Bucket": ("missing", "NoSuchBucket|NoSuchUpload|404"),
    "ChecksumAlgorithm": ("SHA1", "BadDigest"),  # the test's client damages this checksum
    "ChecksumType": ("FULL_OBJECT", "BadDigest"),
    "ContentLength": (-1, "BadRequest"),
    "ContentMD5": (WRONG_CHECKSUMS["ChecksumMD5"], "BadDigest"),
    "CopySource": ("own/missing", "NoSuchKey"),
    "CreateBucket.Bucket": ("own", "BucketAlreadyOwnedByYou"),
    "Grantee.EmailAddress": ("other@example.test", "UnresolvableGrantByEmailAddress"),
    "Grantee.ID": ("other", "InvalidArgument"),
    "Key": ("k" * 1025, "KeyTooLongError|400"),
    "MpuObjectSize": (99, "InvalidRequest"),
    "Parts.ETag": ("other", "InvalidPart"),
    "QueueArn": ("arn:minio:sqs::missing:webhook", "InvalidArgument"),
    "UploadId": ("0" * 24, "NoSuchUpload"),
    **dict.fromkeys(("VersionId", "VersionIdMarker"), ("other", "InvalidArgument|400")),
    **dict.fromkeys(("ObjectLockMode", "ObjectLockLegalHoldStatus"), ("other", "InvalidArgument")),
    **dict.fromkeys(("ObjectLockRetainUntilDate", "RetainUntilDate"), (PAST, "InvalidArgument")),
    **dict.fromkeys(("ObjectLockEnabled", "VersioningConfiguration.Status"), ("other", "MalformedXML")),
}
#: Honoured, but without effect on a version that has no lock; see versions/test_object_lock.py.
FOR_LOCKED_VERSIONS = {"BypassGovernanceRetention"}
#: {member: its sibling in the plain request that it is an alternative to}
ALTERNATIVES = {
    "DefaultRetention.Years": "Days",
    "Rules.Prefix": "Filter",
    "Grantee.ID": "URI",
    "Grantee.EmailAddress": "URI",
}

#: Refused with 501, and so is everything nested in them. {member: a value, None for any}
REFUSED = {
    **dict.fromkeys((
        "SSEKMSKeyId", "SSEKMSEncryptionContext",
        "KMSMasterKeyID",
        "EventHold", "EventHoldDuration", "DefaultEventHold",
        "ObjectLockEventHold", "ObjectLockEventHoldDurationDays", "ObjectLockEventHoldDurationYears",
        "GrantFullControl", "GrantRead", "GrantReadACP", "GrantWrite", "GrantWriteACP", "Grantee.URI",
        "CreateBucketConfiguration.Location", "CreateBucketConfiguration.Bucket",
        "TopicConfigurations", "LambdaFunctionConfigurations", "EventBridgeConfiguration",
        "Transitions", "NoncurrentVersionTransitions",
        "WriteOffsetBytes",
    )),
    **dict.fromkeys(("ServerSideEncryption", "SSEAlgorithm"), "aws:kms"),
    "MFADelete": "Enabled",
    "BucketNamespace": "account-regional",
}  # fmt: skip
