"""The read-only half of the filesystem: listings, ranges and downloads."""

import errno
import os
import posixpath
from asyncio import to_thread
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, nullcontext, suppress
from datetime import UTC, datetime
from functools import partial
from glob import has_magic
from pathlib import Path
from typing import Any

from fsspec.asyn import AsyncFileSystem
from fsspec.callbacks import DEFAULT_CALLBACK, Callback
from fsspec.implementations.local import make_path_posix
from fsspec.utils import isfilelike

from dynafs.api.files import ListedFile
from dynafs.client import DynafsClient, Prefix
from dynafs.client.destination import open_destination
from dynafs.client.durability import syncing_names
from dynafs.client.folders import DENIED, is_confined_to
from dynafs.client.hedged_file import read_all
from dynafs.client.portable import folded, folds_names, is_file_name
from dynafs.client.requests.retries import for_each
from dynafs.config.user_files import user_path
from dynafs.errors import RangeNotSatisfiable, ServerRefused
from dynafs.filesystem.entries import Entry, file_entry, folder_entry, folders_between, of_file, search_pattern, split
from dynafs.filesystem.options import refuse_selectors
from dynafs.filesystem.os_errors import os_error, os_errors, taken_for_pattern
from dynafs.filesystem.session import Session

#: Sources of one call whose existence is checked at the same time.
LOOKUPS_AT_ONCE = 32


class ReadingFileSystem(AsyncFileSystem):  # type: ignore[misc]
    """The methods of `DynafsFileSystem` that change nothing in the cluster."""

    session: Session

    async def _info(self, path: str, *, version: str = "", version_id: str | None = None, **options: Any) -> Entry:
        """Return the entry of a file or folder. See `_cat_file` for `version` and `version_id`."""
        refuse_selectors(options, "info")
        path = self._strip_protocol(path)
        bucket, name = split(path)
        if version or version_id:
            return await self._version_info(path, version, version_id or None)
        if not bucket:
            return folder_entry("")

        async def find(client: DynafsClient) -> Entry | None:
            try:
                if name:
                    return file_entry(path, await client.describe(bucket, name))
            except ServerRefused as error:
                if error.status in DENIED and await is_confined_to(client, bucket, name):
                    return folder_entry(path)
                if error.status != 404:
                    raise
            return folder_entry(path) if await client.has_files(bucket, name and f"{name}/") or not name else None

        entry = await self.session.run(path, find)
        if entry is None:
            raise os_error(errno.ENOENT, path)
        return entry

    async def _version_info(self, path: str, version: str, version_id: str | None) -> Entry:
        async def find(client: DynafsClient) -> Entry:
            return file_entry(path, await client.describe(*split(path), version_id=version_id))

        if not split(path)[1]:
            raise os_error(errno.EISDIR, path)
        entry = await self.session.run(path, find)
        if version and version != entry["version"]:
            raise OSError(errno.ESTALE, f"the file does not have the version {version}; was it replaced?", path)
        return entry

    async def _ls(self, path: str, detail: bool = True, prefix: str = "", **options: Any) -> list[Any]:
        """List the entries of a folder whose names begin with `prefix`."""
        refuse_selectors(options, "ls")
        path = self._strip_protocol(path)
        bucket, name = split(path)

        async def entries(client: DynafsClient) -> list[Entry]:
            if not bucket:
                return [folder_entry(one) async for one in client.buckets() if one.startswith(prefix)]
            listed = client.list(bucket, (name and f"{name}/") + prefix, "/")
            return [
                folder_entry(f"{bucket}/{one.prefix[:-1]}")
                if isinstance(one, Prefix)
                else file_entry(f"{bucket}/{one.path}", one)
                async for one in listed
                if isinstance(one, Prefix) or not one.path.endswith("/")
            ]

        found = await self.session.run(path, entries)
        if not found and not prefix:
            entry = await self._info(path)
            found = [entry] if entry["type"] == "file" else []
        found.sort(key=lambda entry: str(entry["name"]))
        return found if detail else [entry["name"] for entry in found]

    async def _glob(self, path: str, maxdepth: int | None = None, **options: Any) -> Any:
        """Let the nodes pick the candidates, where fsspec would list everything, or folder by folder."""
        pattern = "" if maxdepth is not None else search_pattern(split(self._strip_protocol(path))[1])
        return await super()._glob(path, maxdepth, **options | ({"pattern": pattern} if pattern else {}))

    async def _find(
        self,
        path: str,
        maxdepth: int | None = None,
        withdirs: bool = False,
        **options: Any,
    ) -> Any:
        """List all files below a path. Without `maxdepth`, this takes one listing instead of one for each folder."""
        refuse_selectors(options, "find")
        path = self._strip_protocol(path)
        bucket, name = split(path)
        prefix = options.get("prefix") or ""
        is_detailed = options.get("detail", False)
        # A node of an earlier release has no search, and a key may be allowed to list only folder by folder.
        if (pattern := options.pop("pattern", "")) and bucket:
            with suppress(FileNotFoundError, PermissionError):
                start = (name and f"{name}/") + prefix
                return await self.session.run(
                    path, lambda client: _entries(path, client.find(bucket, start, name=pattern), withdirs=withdirs)
                )
        if maxdepth is not None or not bucket:
            # fsspec would apply the prefix in each folder that it walks through.
            options |= {"prefix": prefix if maxdepth == 1 else "", "detail": True}
            walked = await super()._find(path, maxdepth, withdirs, **options)
            start = (path and f"{path}/") + prefix
            kept = {one: entry for one, entry in walked.items() if one == path or one.startswith(start)}
            return kept if is_detailed else list(kept)

        def entries(client: DynafsClient) -> Awaitable[dict[str, Entry]]:
            return _entries(path, client.list(bucket, (name and f"{name}/") + prefix), withdirs=withdirs)

        found = dict[str, Entry]()
        with suppress(FileNotFoundError):  # there is no such bucket
            found = await self.session.run(path, entries)
        if not found and not prefix and await self._isfile(path):
            found = {path: await self._info(path)}
        return dict(sorted(found.items())) if is_detailed else sorted(found)

    def _walk(self, path: str, maxdepth: int | None = None, on_error: Any = None, **options: Any) -> Any:
        """Walk through folders, and by default raise if the cluster fails to list one.

        fsspec takes a failed listing for an empty one, so a copy by a pattern would succeed without those files.
        """
        refuse_selectors(options, "walk")

        def check(error: OSError) -> None:
            if error.errno in (errno.EIO, errno.ECONNABORTED):
                raise error

        return super()._walk(path, maxdepth, on_error=on_error or check, **options)

    async def _cat(self, path: Any, recursive: bool = False, *arguments: Any, **options: Any) -> Any:
        """Check the options, and then read files.

        fsspec ignores `maxdepth` here, and `on_error` could hide a refusal by `_cat_file`.
        """
        if options.get("maxdepth") is not None and (recursive or "**" in str(path)):
            raise OSError(errno.EOPNOTSUPP, "cat does not support the option maxdepth; pass it the result of find")
        unused = options.keys() - {"start", "end", "version", "version_id"}
        refuse_selectors({name: options[name] for name in unused}, "cat")
        return await super()._cat(path, recursive, *arguments, **options)

    async def _cat_file(
        self,
        path: str,
        start: int | None = None,
        end: int | None = None,
        version: str = "",
        *,
        version_id: str | None = None,
        **options: Any,
    ) -> bytes:
        """Return the contents of a file, or a range of them.

        start, end: the bounds of the range, as in a slice.
        version: the stamp of the version to read.
        version_id: the id of the version to read in a versioned bucket.

        Raises OSError with ESTALE if `version` has been replaced.
        """
        refuse_selectors(options, "cat")
        path = self._strip_protocol(path)
        if not split(path)[1]:
            raise os_error(errno.EISDIR, path)
        while (start or 0) < 0 or (end or 0) < 0:
            entry = of_file(await self._info(path, version_id=version_id))
            first, stop, _step = slice(start, end).indices(entry["size"])
            try:
                return await self._cat_file(path, first, stop, version or entry["version"], version_id=version_id)
            except OSError as error:
                if version or error.errno != errno.ESTALE:  # else the offsets were those of a replaced version
                    raise
        start = start or 0
        if end is not None and end <= start:
            return b""

        async def read(client: DynafsClient) -> bytes:
            opening = partial(client.open, *split(path), version=version, version_id=version_id or None)
            try:
                return await read_all(lambda: opening(start=start, stop=end))
            except ServerRefused as error:
                if error.remote_code != RangeNotSatisfiable.code:
                    raise
                return b""

        try:
            return await self.session.run(path, read)
        except FileNotFoundError as error:
            if not version:
                raise
            raise OSError(errno.ESTALE, "the file was replaced or deleted after it was opened", path) from error

    async def _check_sources(self, sources: Any, targets: Any, *, is_recursive: bool) -> None:
        """Raise OSError for a path in a list that fsspec would skip: one that is missing or looks like a pattern."""

        async def check(path: str) -> None:
            if is_recursive and not has_magic(path):
                await self._info(path)
            elif "[" in path and await self._exists(path):
                raise taken_for_pattern(path)

        if isinstance(sources, list | tuple) and not isinstance(targets, list):
            await for_each(list(map(self._strip_protocol, sources)), check, LOOKUPS_AT_ONCE)

    async def _check_literal_names(self, paths: str | list[str]) -> None:
        """Raise OSError for an existing name that fsspec would take for a pattern, which can match other objects."""
        is_list = isinstance(paths, list)

        async def check(path: str) -> None:
            if ("[" in path or (is_list and has_magic(path))) and await self._exists(path):
                raise taken_for_pattern(path)

        await for_each(
            list(map(self._strip_protocol, paths if isinstance(paths, list) else [paths])), check, LOOKUPS_AT_ONCE
        )

    async def _get(self, rpath: Any, lpath: Any, recursive: bool = False, *arguments: Any, **options: Any) -> Any:
        """Tell `_get_file` which part of a local path the caller chose; the rest comes from the bucket."""
        await self._check_sources(rpath, lpath, is_recursive=recursive)
        root = make_path_posix(lpath).rstrip("/") if isinstance(lpath, str | os.PathLike) else None
        async with syncing_names() as unsynced:
            return await super()._get(
                rpath, lpath, recursive, *arguments, root=root, taken={}, sources={}, unsynced=unsynced, **options
            )

    async def _get_file(
        self,
        rpath: str,
        lpath: Any = None,
        callback: Callback = DEFAULT_CALLBACK,
        outfile: Any = None,
        root: str | None = None,
        taken: dict[str, str] | None = None,
        sources: dict[str, str] | None = None,
        *,
        unsynced: list[Path] | None = None,
        version: str = "",
        version_id: str | None = None,
        **options: Any,
    ) -> None:
        """Download one file. The local file appears only when it is complete and on the disk.

        outfile: an open file to write to instead.
        root: the part of the local path that the caller chose.
        taken: the local names that the same `get` call has used, by their folded form.
        sources: the remote path of each local path in the same call.
        unsynced: the local paths whose names that call syncs at its end.
        version, version_id: see `_cat_file`.
        """
        refuse_selectors(options, "get")
        path = self._strip_protocol(rpath)
        download = partial(self._download, path, callback, version, version_id or None)
        if outfile is not None or isfilelike(lpath):
            await download((lpath if outfile is None else outfile).write)
            return
        if root is not None and taken is not None:
            await self._check_name(path, Path(f"{root}/"), lpath.removeprefix(root), taken)
        other = path if sources is None else sources.setdefault(lpath, path)
        if other != path and await self._isfile(path):
            raise ValueError(f"{path!r} would take the local name of {other!r}; download it on its own")
        local = user_path(lpath)
        await to_thread(local.parent.mkdir, parents=True, exist_ok=True)
        async with syncing_names() if unsynced is None else nullcontext(unsynced) as created:
            try:
                async with self._as_file(path), open_destination(local, unsynced=created) as file:
                    await download(file.write)
            except FileNotFoundError, IsADirectoryError:
                if version or version_id or not await self._stands_for_folder(path):
                    raise
                await to_thread(local.mkdir, exist_ok=True)
                created.append(await to_thread(local.resolve))

    async def _check_name(self, path: str, root: Path, below: str, taken: dict[str, str]) -> None:
        """Raise ValueError if a file's local name is invalid, or collides with that of another file.

        below: the part of the local path that comes from the bucket.
        """
        odd = {part for part in below.split("/")[1:] if not is_file_name(part)}
        if odd - {"", ".", ".."}:
            raise ValueError(f"{path!r} cannot be the name of a local file; download it on its own")
        other = taken.setdefault(folded(below), below)
        is_taken = other != below and await to_thread(folds_names, root) and await self._isfile(path)
        if is_taken or ".." in odd or (odd and await self._isfile(posixpath.normpath(path))):
            raise ValueError(f"{path!r} would take the local name of another file; download it on its own")

    @asynccontextmanager
    async def _as_file(self, path: str) -> AsyncIterator[None]:
        """fsspec tries each folder as a file, too. Report no such file for the folder that the key is confined to."""
        try:
            yield
        except PermissionError:
            if await self.session.run(path, lambda client: is_confined_to(client, *split(path))):
                raise os_error(errno.ENOENT, path) from None
            raise

    async def _stands_for_folder(self, path: str) -> bool:
        """Return whether a path is a folder, or an empty file that marks one. Raises FileNotFoundError.

        Some tools create such markers without a trailing slash.
        """
        entry = await self._info(path)
        return entry["type"] != "file" or (not entry["size"] and await self._ls(path, detail=False) != [path])

    async def _download(
        self, path: str, callback: Callback, version: str, version_id: str | None, write: Callable[[bytes], object]
    ) -> None:
        if callback is not DEFAULT_CALLBACK or not split(path)[1]:
            callback.set_size(of_file(await self._info(path, version_id=version_id))["size"])
        client = await self.session.open(path)
        with os_errors(path):
            await client.download(
                *split(path), write, version=version, version_id=version_id, on_progress=callback.relative_update
            )

    def modified(self, path: str) -> datetime:
        """Return when a file was written."""
        return datetime.fromtimestamp(of_file(self.info(path))["mtime"], UTC)


async def _entries(top: str, listed: AsyncIterator[ListedFile | Prefix], *, withdirs: bool) -> dict[str, Entry]:
    """Return the entries of the files below a folder, and if wanted those of the folders that they lie in."""
    files: dict[str, Entry] = {}
    folders: dict[str, Entry] = {}
    bucket = split(top)[0]
    async for one in listed:
        if isinstance(one, Prefix):  # none was requested
            continue
        full = f"{bucket}/{one.path}"
        if not full.endswith("/"):
            files[full] = file_entry(full, one)
        for folder in folders_between(top, full) if withdirs else ():
            if folder in folders:
                break
            folders[folder] = folder_entry(folder)
    return folders | files
