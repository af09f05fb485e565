"""The wire versions that a ring state can require, and the formats that keep older releases away from its data.

Once a cluster uses a feature that older nodes would ignore or damage, its ring state requires the feature's wire
version (`wire.features`). Nodes then refuse older peers. They also store the state, and mark their data directories,
with formats that older releases refuse.
"""

from typing import NamedTuple


class Formats(NamedTuple):
    """The formats of a ring state that requires some wire version, and of a data directory that stores this state."""

    ring_state: int
    directory: int


#: {wire version: its formats}. The numbers are stored, so a row never changes. The comments say what older nodes do.
FORMATS = {
    0: Formats(ring_state=1, directory=1),
    5: Formats(ring_state=2, directory=2),  # misread the number of copies, history or policies
    6: Formats(ring_state=3, directory=5),  # take fragments for damaged chunks, or drop newer settings
    7: Formats(ring_state=4, directory=6),  # give roles to users whom newer settings keep out
    8: Formats(ring_state=5, directory=7),  # drop store keys
    10: Formats(ring_state=6, directory=8),  # misread changed quorums
    12: Formats(ring_state=7, directory=9),  # show the origin of an imported version as metadata, and miss its alias
    13: Formats(ring_state=8, directory=10),  # read the policies of marked buckets by Amazon's rules
}
#: What `RingState.required_wire` can be, besides 0. Each feature of version 5 has a flag of its own in the state.
REQUIRABLE = tuple(version for version in FORMATS if version > 5)
