"""Bucket policies whose meaning differs between MinIO and Amazon."""

import json

ARN = "arn:aws:s3:::"


def statement(effect, actions, resources="B B/*", principal="*", **condition):
    """B stands for the bucket."""
    return {
        "Effect": effect,
        "Principal": principal if principal == "*" else {"AWS": principal.split()},
        "Action": [f"s3:{name}" for name in actions.split()],
        "Resource": [ARN + name for name in resources.split()],
        **({"Condition": condition} if condition else {}),
    }


def policy(*statements, bucket="demo"):
    return json.dumps({"Version": "2012-10-17", "Statement": statements}).replace(f"{ARN}B", ARN + bucket)


READ_ALL = statement("Allow", "Get* List*")
HIDE = statement("Deny", "GetObject", "B/private/*")
NO_LISTING = statement("Deny", "ListBucket", "B")
