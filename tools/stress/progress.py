"""Output of checks on real nodes: progress messages and results."""

import time

started_s = time.monotonic()


def print_step(text: str) -> None:
    """Print a message with the time since the start."""
    print(f"[{time.monotonic() - started_s:6.1f} s] {text}", flush=True)


def check(text: str, fact: object) -> None:
    """Print a passed check; exit if it failed."""
    if not fact:
        raise SystemExit(f"FAILED: {text}")
    print_step(f"ok: {text}")
