"""What one client gets while another keeps the store busy, on the set-up of `bench deployed`.

Each client has its own key and address unless you pass `--same-client`, and both use the first node unless you pass
`--nginx`.

In each turn the neighbour warms up, and then runs alone. Next the client joins it: it makes GETs and then PUTs of 4
KiB, one at a time on one connection, downloads 64 MiB that it has read before, and uploads 64 MiB of new bytes in one
PUT. Beside s5cmd, whose load comes in waves, all but the upload is repeated for two of its runs, and the downloads are
averaged.

- `up s`, `down s`: the median of the rounds. A transfer is cut off after 8 s; `~` marks a time estimated from its
  bytes, which for an upload is too low
- `GET ms`, `PUT ms`, `p99`: the median and p99 of the requests of all rounds. `*` marks a p99 of fewer than 100
  requests, which is their maximum; raise `--seconds` for more
- `its rate`, `keeps`: the neighbour's work per second beside the client, and that as a share of its rate alone. Both
  are rough for neighbours that work in bursts: bulk deletes, rclone and s5cmd
- `errors`: the share of wrk's requests that were refused or broken. Its rate includes them
- `MiB`: the peak resident memory of the largest node during these turns
- the last column: the largest ratio to MinIO's time, among both transfers and both medians

A turn fails, and gives no figures, if one of the client's requests fails or the neighbour ends.

A crowd (`--neighbours crowds`) has the measured client's key and address, as behind an application or a proxy. A
hundred of its members arrive each second. Their sockets have Ethernet's segment size and small buffers, and the kernel
takes at most 128 KiB of unsent bytes from a store's socket by default, so that the store feels their pace. Viewers read
separate parts of one object, which is dropped from the page cache first; among 1,000 viewers, several begin in the same
chunk. Listers connect first, and then all ask at once. For `--crowd-seconds`, the client downloads up to 15 objects of
2 MiB, and makes small GETs and PUTs after each. Its times leave out the handshake. Use 45 seconds to see limits that
act after half a minute.

`errors` counts resets, refusals and timeouts, and `behind` counts the members that were ever more than 2 s behind their
rate. These and `MiB` come from the worst round, and do not fail a turn. The processor time is that of all nodes for the
whole turn. A store is restarted after each crowd, so that neither its memory nor its leftover work affects the next
turn.

A light neighbour (`--neighbours light`) is one such paced client with its own key and address. Here the measured client
is the busy one: wrk reads 4 KiB over 32 connections, and its rate beside the neighbour is compared with its rate before
and afterwards.
"""
