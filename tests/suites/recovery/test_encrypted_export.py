"""`dynafs storage export` of encrypted files."""

import os
from base64 import b64encode
from functools import partial

from dynafs.api.uploads import NewUpload
from dynafs.client import DynafsClient
from tests.support.cli.in_process import dynafs
from tests.support.encrypted_files import CUSTOMER_KEY, MASTER_KEY, encrypting, once, put_with_customer_key
from tests.support.recovery.exports import FILES, export, files_in


async def test_files_are_decrypted_or_reported(tmp_path, monkeypatch):
    other, parts, out = os.urandom(32), [os.urandom(size) for size in (100_000, 7, 70_000)], tmp_path / "out"
    async with encrypting(tmp_path / "nodes") as cluster, DynafsClient(cluster.url()) as client:
        for path, data in FILES.items():
            await client.put("master", path, data)
            await put_with_customer_key(cluster, "customer", path, data)
        await put_with_customer_key(cluster, "other", "x", b"other", other)
        upload = await client.begin_upload(NewUpload(bucket="master", path="parts"))
        for number, data in enumerate(parts, 1):
            await client.put_part(upload.id, number, partial(once, data), len(data))
        await client.complete_upload(upload.id)
    stored = {"master": FILES | {"parts": b"".join(parts)}, "customer": FILES, "other": {"x": b"other"}}
    keys = {
        "master": b64encode(MASTER_KEY) + b"\n",
        "customer": CUSTOMER_KEY + b"\n",
        "other": other,
        "bad": b"hunter2",
    }
    for name, data in keys.items():
        (tmp_path / name).write_bytes(data)
    directories = [cluster.path / "n2", cluster.path / "n3"]

    async def check(opened, master=(), customer=()):
        options = [f"--master-key-file={tmp_path / one}" for one in master]
        options += [f"--customer-key-file={tmp_path / one}" for one in customer]
        code, report = await export(out, *directories, options=options)
        assert (out / "plain/small").read_bytes() == b"small"
        for bucket, files in stored.items():
            assert files_in(out / bucket) == (files if bucket in opened else {})
        missing = {one["name"] for one in report if one["outcome"] == "incomplete" and "-key-file" in one["reason"]}
        assert missing == {f"{bucket}/{path}" for bucket in stored if bucket not in opened for path in stored[bucket]}
        assert code == bool(missing)

    await check([])
    await check(["other"], master=["other"], customer=["other"])
    await check(stored, master=["other", "master"], customer=["other", "customer"])
    monkeypatch.setenv("DYNAFS_MASTER_KEY", MASTER_KEY.hex())
    await check(["master"])
    for file in (tmp_path / "bad", tmp_path / "absent"):
        code, _, err = await dynafs("storage", "export", *directories, "--to", out / "new", "--master-key-file", file)
        assert (code, str(file) in err, "hunter2" in err, (out / "new").exists()) == (2, True, False, False)
