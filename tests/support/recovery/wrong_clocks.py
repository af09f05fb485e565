"""Running jobs and reading the status of nodes whose clocks were wrong."""

from tests.support.waiting import until

DAY_MS = 86_400_000


async def texts(client):
    return [one.text for one in (await client.status()).problems]


async def run_job(cluster, name):
    """Run a job on all nodes, from its start to its end."""
    for node in cluster.nodes.values():
        job = node.services.jobs[name]
        await until(lambda job=job: job.status.state == "idle")
        runs = job.status.runs
        job.run_now()
        await until(lambda job=job, runs=runs: job.status.runs > runs and job.status.state == "idle")
