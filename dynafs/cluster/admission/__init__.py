"""How much of a node's memory and time may each client use?

Problem: bodies that arrive or leave slowly occupy memory, and a single client could occupy all of it.

Rule: every buffered byte of a body is first reserved in a byte budget (`budget`, `reservation`). While a budget is
short, the client with the smallest reservations is served first, and no reservation may lead to a deadlock
(`sharing`). The buffer of one chunk takes about as much memory as it has bytes (`chunk_buffer`). A request waits for as
long as the node makes progress, and its API is told of the delay (`delay`).

Time is shared by turns on the event loop (`scheduler`, `tickets`), with pauses for the threads of large transfers
(`thread_share`).

Tested by properties, among them that no order of requests can deadlock, and that nobody starves.
"""
