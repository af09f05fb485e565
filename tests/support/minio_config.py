"""The files that MinIO keeps under config/, for volumes that need no MinIO."""

import base64
import json

from minio import crypto

from tools.stress.migration.old_formats import FsVolume

NEVER = "1970-01-01T00:00:00Z"
READ = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Action": ["s3:Get*"], "Resource": ["arn:aws:s3:::a/*"]}],
}


def volume_with(drive, files):
    """Return a drive with files below config/. A file is a document, or its bytes."""
    volume = FsVolume(drive)
    for name, one in files.items():
        volume.copy_in(f".minio.sys/config/{name}", one if isinstance(one, bytes) else json.dumps(one).encode())
    return drive


def user(name, status="on", **fields):
    credentials = {"accessKey": name, "secretKey": f"secret-of-{name}", "status": status, "expiration": NEVER}
    return {f"iam/users/{name}/identity.json": {"version": 1, "credentials": credentials, **fields}}


def account(name, parent, policy=None, expiration=NEVER, claims=(), **fields):
    claims = {"parent": parent, "sa-policy": "embedded-policy" if policy else "inherited-policy", **dict(claims)}
    if policy:
        claims["sessionPolicy"] = base64.b64encode(json.dumps(policy).encode()).decode()
    token = f"head.{base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip('=')}.signature"
    credentials = {"secretKey": f"secret-of-{name}", "parentUser": parent, "sessionToken": token}
    document = {"credentials": {**credentials, "status": "on", "expiration": expiration}, **fields}
    return {f"iam/service-accounts/{name}/identity.json": document}


def group(name, *members, **fields):
    return {f"iam/groups/{name}/members.json": {"version": 1, "status": "enabled", "members": members, **fields}}


def policy(name, document=READ, **fields):
    return {f"iam/policies/{name}/policy.json": {"Version": 1, "Policy": document, **fields}}


def attached(holder, names, **fields):
    return {f"iam/policydb/{holder}.json": {"version": 1, "policy": names, **fields}}


def settings(**subsystems):
    """Return a config.json. Each subsystem has the keys and values of its only target."""
    lists = {name: [{"key": key, "value": value} for key, value in one.items()] for name, one in subsystems.items()}
    return {"config.json": {name: {"_": one} for name, one in lists.items()}}


def sealed(files, password):
    """Return the files as MinIO's own library seals them."""
    return {name: crypto.encrypt(json.dumps(one).encode(), password) for name, one in files.items()}
