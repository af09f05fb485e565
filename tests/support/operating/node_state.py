"""The services and the disk format of each node of a `LocalCluster`."""

from dynafs.local.storage.directory import read_identity


def services_of(cluster):
    return [node.services for node in cluster.nodes.values()]


def formats(cluster):
    return {name: read_identity(cluster.path / name, "test", name).format for name in cluster.nodes}
