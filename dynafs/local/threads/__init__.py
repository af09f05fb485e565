"""Threads for the bytes of large bodies.

Problem: a node has one event loop. While it copies, hashes and sends the bytes of a large body itself, no number of
cores makes the node faster, and small requests wait.

Rule: the event loop decides, and threads move the bytes. A job is as large as possible, preferably a whole chunk, and
spends its time in calls that release the GIL. It touches only what it was given: no transport, budget, metric or
index. No job waits for a disk, or for more than a few milliseconds for a socket, so neither can use up the threads.

Alternatives: a hand-over to `ThreadPoolExecutor` costs the loop nearly twice as much, and the default one runs work
that may block. Several event loops would need locks around all state. Several processes are `--nodes-per-disk`.

Tested with real threads and sockets. The simulator's loop runs each job at once.

An upload makes these passes over a large body:

    pass                 when                             where                 why
    -------------------  -------------------------------  --------------------  ----------------------------------------
    receive and decrypt  always                           socket thread; event
                                                          loop for a slow
                                                          client
    three copies         `Transfer-Encoding: chunked`     event loop            only aiohttp's parser decides where a
                                                                                request ends
    copy                 aws-chunked frames below 128     compute thread        cheaper than passing on each frame
                         KiB
    CRC or SHA           the client sends one             compute thread        covers the way from the client
    MD5                  S3                               compute thread        is the ETag
    encrypt              encrypted objects                compute thread
    CRC-32C              always                           compute thread        covers the way to the owners
    BLAKE3               always                           compute thread        names the chunk
    copy                 the chunk did not arrive as one  compute thread        joins the pieces
                         piece
    CRC-32C              on each owner                    chunk lane            verifies the chunk, and yields the
                                                                                checksums of its blocks
    copy                 on each owner                    chunk lane            direct I/O needs aligned memory
"""
