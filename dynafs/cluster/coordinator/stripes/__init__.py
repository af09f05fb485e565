"""How is an erasure-coded chunk written and read?

Problem: three copies take three bytes per byte. Four data and two parity fragments take half of that, but any one of
them is useless alone, and a machine may hold two.

Rule: a write counts when all six fragments are durable (`write`); otherwise the chunk is stored as whole copies, and
converted later. So an acknowledged stripe is complete, and needs neither hints nor hash trees. A range is read from the
quarters that have it. Everything else is decoded from any four fragments, and compared with the chunk's id (`read`).
Nothing records the form of a chunk; whoever must know asks the holders (`presence`).

Alternatives: Swift acknowledges at five fragments, which the loss of one machine would turn into three.

Tested by the model in `tests/suites/model`, and in the simulator, which checks after each fault what every chunk
survives.
"""
