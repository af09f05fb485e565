"""How do the bodies of files become chunks, and chunks files again?

Problem: a file of any size passes through a node that has room for a few chunks, and a client may stop at any moment.

Rule: a body is cut into chunks, which are stored while the rest arrives (`upload`, `chunker`), unless it is short and
arrives at once (`whole_body`). Copies and completed multipart uploads refer to chunks that are stored already
(`assembly`, `claims`). Either way, one record then makes them a version (`publish`). Until that moment nothing is
visible, and a failure releases the chunks. A request that a client retries takes effect once (`outcomes`). A download
reads a few chunks ahead (`download`).

Alternatives: buffering whole files limits their size; storing chunks under the names of files copies them again for
every rename.

Tested through HTTP on in-process clusters, in the simulator, and with real processes that are killed under load.
"""
