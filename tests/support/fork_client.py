"""Stands in for `dynafs` in a shell script, and has the fork server run it. It passes on no signals."""

import json
import os
import socket
import sys


def request_fork(requests, arguments, environment, descriptors):
    socket.send_fds(requests, [json.dumps([arguments, environment, os.getcwd()]).encode()], descriptors)


def main(descriptor, *arguments):
    reading, writing = os.pipe()
    with socket.socket(fileno=int(descriptor)) as requests, open(writing, "wb"):
        request_fork(requests, arguments, dict(os.environ), [0, 1, 2, writing])
    with open(reading) as reports:
        _, code = reports
    return int(code)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
