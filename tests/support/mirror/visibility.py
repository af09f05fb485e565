"""Changing and checking what visitors can read of a site, also during a pass."""

from dynafs.objects.gateway.public import PublicGateway
from tests.support.s3.raw_requests import Raw


def services(store):
    return store.server.cluster.nodes["n1"].services


async def with_acls(store, bucket, mode="on", **options):
    await store.create(bucket, **options)
    await services(store).file_acls.set(bucket, mode)


def after_the_listing(pending):
    """Return an interceptor that runs a pending action when a pass has listed the source."""

    async def intercept(request, forward):
        response = await forward()
        if "metadata" in request.query and pending:
            await pending.pop()()
        return response

    return intercept


async def close(store, bucket):
    node = services(store)
    await PublicGateway(node.access_keys, node.bucket_settings, node.gateway, node.clock).close(bucket)


async def anonymous(store, path):
    return (await Raw.of("GET", f"{store.url}/{path}").send(store.url)).status
