"""Settings of a bucket that restrict the ACLs and policies which S3 clients may set."""

from typing import Literal

#: The bucket's settings: a sorted list of the switches that are on, and one choice.
SWITCHES, OWNERSHIP = "public_access_block", "ownership"

AclSwitch = Literal["BlockPublicAcls", "IgnorePublicAcls"]
PolicySwitch = Literal["BlockPublicPolicy", "RestrictPublicBuckets"]
Switch = Literal[AclSwitch, PolicySwitch]
Ownership = Literal["BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"]
