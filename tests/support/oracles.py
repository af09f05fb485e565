"""What other code answers to the same question, for tests that compare with it."""

from fsspec.asyn import AsyncFileSystem, sync

from dynafs.http.native.operating.policies import CheckRoutes


def glob_of_fsspec(fs, pattern):
    """Return what fsspec's own `glob` finds by listings."""
    return sync(fs.loop, AsyncFileSystem._glob, fs, pattern, detail=True)


async def key_as_checked(services, key_id):
    """Return the effective key that `key check` judges."""
    key, _ = await CheckRoutes(services)._key(key_id)
    return key
