"""A MinIO user named `admin`, on a node whose first key has that id."""

import asyncio
import json
import sys
from pathlib import Path

from dynafs.client import DynafsClient
from tests.support.cli.in_process import dynafs
from tests.support.cli.minio_exports import changed
from tests.support.managed_node import port_variables, serving
from tools.stress.clients.shell import Shell, blocks


async def test_the_guide_frees_the_id_and_credentials_marks_the_old_key(tmp_path):
    data, export = (
        tmp_path / "data",
        changed(tmp_path, users={"admin": {"secretKey": "from-minio", "status": "enabled"}}),
    )
    importing = ("--data", data, "key", "import-minio", export, "--root-user", "minio-root")
    async with serving(tmp_path / "log", "serve", "--data", data, **port_variables()):
        code, printed, err = await dynafs("credentials", "--data", data, "--json")
        assert (code, err) == (0, "")
        code, out, _ = await dynafs(*importing)
        assert code == 1
        assert 0 < out.index("first key") < out.rindex("dynafs key create") < out.index("dynafs key revoke admin")

        # The hardest case: the commands themselves run with the key that they revoke.
        shown = json.loads(printed)
        path, token = f"{Path(sys.executable).parent}:/usr/bin:/bin", f"admin.{shown['AWS_SECRET_ACCESS_KEY']}"
        shell = Shell("guide", tmp_path, {**shown, "DYNAFS_TOKEN": token, "PATH": path, "HOME": str(tmp_path)})
        script = blocks("../copy-from-minio", "bash")[0] + 'echo "$AWS_ACCESS_KEY_ID.$AWS_SECRET_ACCESS_KEY"'
        new_token = (await asyncio.to_thread(shell, "bash", "-euc", script)).split()[-1]
        assert (await dynafs(*importing))[0] == 0
        async with DynafsClient(shown["DYNAFS_URL"], new_token) as client:
            session = await client.session()
            assert (session.grants, session.rights) == ({"*": ("admin",)}, ("operate",))
        async with DynafsClient(shown["DYNAFS_URL"], "admin.from-minio") as client:
            assert (await client.session()).rights == ()

        code, out, err = await dynafs("credentials", "--data", data, "--json")
        assert (code, out) == (0, printed)
        assert "the key admin no longer works" in err
    assert await dynafs("credentials", "--data", data, "--json") == (0, printed, "")
