"""Freeing what a handled error holds.

A traceback holds every frame that the error has passed, with its buffers. If one of these frames can reach the error,
through a variable, a future or a task, only the cycle collector frees them, and it counts objects, not bytes. So the
places where errors end drop their tracebacks, which breaks all such cycles at once.
"""


def drop_tracebacks(error: BaseException) -> None:
    """Drop the tracebacks of an error and of those that led to it. Log an unexpected exception first."""
    chain = [error]
    for one in chain:
        one.__traceback__ = None
        chain.extend(other for other in (one.__cause__, one.__context__) if other is not None and other not in chain)
