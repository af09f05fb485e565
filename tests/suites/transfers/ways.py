"""Every way to transfer a file. Each takes a local path and BUCKET/FOLDER/f, and may raise one of `FAILURES`."""

import os
from asyncio import to_thread
from contextlib import contextmanager

from dynafs.errors import DynafsError
from tests.suites.transfers.link import PART
from tests.support.cli.in_process import dynafs
from tests.support.missing import skip_unless_ci

FAILURES = (DynafsError, OSError)
SEND = """async ([bucket, path]) => {
    const { sendFile } = await import("/ui/assets/any/js/transfers/sending.js");
    const input = document.querySelector("input"), [file] = input.files, { signal } = new AbortController();
    input.value = "";
    return sendFile({ bucket, path, file, isNew: false, signal, onprogress() {} }).then(() => "", String);
}"""


@contextmanager
def redirected(number, file):
    kept = os.dup(number)
    os.dup2(file.fileno(), number)
    try:
        yield
    finally:
        os.dup2(kept, number)
        os.close(kept)


def flags(options):
    return [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]


class Ways:
    """client, fs: they go through the link. direct: a client that does not."""

    def __init__(self, link, client, fs, direct, stack):
        self.link, self.client, self.fs, self.direct = link, client, fs, direct
        self._stack = stack
        self._chooser = None
        self._upload_ids = {}

    async def command(self, *arguments):
        code, _, err = await dynafs(*arguments, url=self.link.url)
        if code:
            raise OSError(err)

    async def client_put(self, file, name):
        await self.client.put(*name.split("/", 1), file)

    async def client_upload(self, file, name, **options):
        ids = self._upload_ids.setdefault(name, [""])
        await self.client.upload(*name.split("/", 1), file, resume=ids[-1], on_begin=ids.append, **options)

    async def put(self, file, name):
        await self.command("put", file, name)

    async def put_stdin(self, file, name):
        with file.open("rb") as opened, redirected(0, opened):
            await self.command("put", "-", name)

    async def put_folder(self, file, name):
        await self.command("put", "-r", file.parent, name.removesuffix("/f"))

    async def sync_up(self, file, name):
        await self.command("sync", file.parent, name.removesuffix("/f"))

    async def fsspec_put(self, file, name):
        await to_thread(self.fs.put_file, str(file), name)

    async def fsspec_pipe(self, file, name):
        await to_thread(self.fs.pipe, name, file.read_bytes())

    async def fsspec_write(self, file, name):
        def write():
            with self.fs.open(name, "wb", block_size=PART) as opened:
                opened.write(file.read_bytes())

        await to_thread(write)

    async def console(self, file, name):
        self._chooser = self._chooser or await self._open_chooser()
        await self._chooser.set_input_files("input", file)
        if problem := await self._chooser.evaluate(SEND, name.split("/", 1)):
            raise OSError(problem)

    async def _open_chooser(self):
        try:
            from tests.support.browser import find_chromium, open_chromium  # noqa: PLC0415
        except ImportError as error:
            skip_unless_ci(f"Playwright is not installed: {error}")
        program = find_chromium() or skip_unless_ci("no Chromium on this machine")
        browser = await self._stack.enter_async_context(open_chromium(program))
        page = await browser.new_page()
        await page.goto(f"{self.link.url}/chooser")
        return page

    async def client_get(self, file, name, **options):
        file.write_bytes(await self.client.get(*name.split("/", 1), **options))

    async def client_download(self, file, name, **options):
        pieces = []
        await self.client.download(*name.split("/", 1), pieces.append, **options)
        file.write_bytes(b"".join(pieces))

    async def get(self, file, name, **options):
        await self.command("get", name, file, *flags(options))

    async def cat(self, file, name, **options):
        output = file.with_name("output")
        with output.open("wb") as opened, redirected(1, opened):
            await self.command("cat", name, *flags(options))
        output.replace(file)

    async def get_folder(self, file, name, **options):
        await self.command("get", "-r", name.removesuffix("/f"), file.parent.parent, *flags(options))

    async def sync_down(self, file, name, **options):
        await self.command("sync", name.removesuffix("/f"), file.parent, *flags(options))

    async def fsspec_get(self, file, name, **options):
        await to_thread(self.fs.get, name, str(file), **options)

    async def fsspec_get_file(self, file, name):
        await to_thread(self.fs.get_file, name, str(file))

    async def fsspec_get_folder(self, file, name):
        await to_thread(self.fs.get, name.removesuffix("f"), str(file.parent), recursive=True)

    async def fsspec_cat(self, file, name, **options):
        file.write_bytes(await to_thread(self.fs.cat, name, **options))

    async def fsspec_read(self, file, name, **options):
        def read():
            with self.fs.open(name, cache_type="none", **options) as opened:
                return opened.read(PART) + opened.read()

        file.write_bytes(await to_thread(read))
