"""Reaching the scheduler of a node in the test's process."""


def scheduler_of(node):
    return node.http._exchange.scheduler
