"""The neighbours that keep to a rate: crowds, and single light clients."""

import os
from collections.abc import Iterable
from contextlib import closing
from math import ceil
from typing import NamedTuple

from tools.bench.machine import MIB
from tools.bench.shared.client import SMALL_BYTES, Client, body_of
from tools.bench.shared.encrypted_bucket import ENCRYPTED
from tools.bench.shared.paced import PacedClient, Plan, Role

KBIT, MBIT = 125, 125_000
#: The time between the arrivals of two clients.
ARRIVAL_S = 0.01
#: How long a crowd is complete before the measurement begins.
WARM_UP_S = 2
#: The measured client downloads each of these objects once in a turn.
CLIPS = [f"/clips/{number}" for number in range(15)]
CLIP_BYTES = 2 * MIB
#: The last viewer must also have more ahead of it than a store reads in advance.
FILM_TAIL_MIB = 32


class Crowd(NamedTuple):
    """Clients that share a key and an address, and all play the same role."""

    summary: str
    size: int
    role: Role
    #: what follows the bucket's name; {} becomes the number of the client
    target: str
    bytes_per_s: int = 0
    #: whether the measured client has the same key and address
    is_same_client: bool = True
    #: what `neighbours.provide` must store
    needs: str = ""

    @property
    def lead_s(self) -> float:
        """The time from the first arrival to the measurement."""
        return self.size * ARRIVAL_S + WARM_UP_S

    def viewed_bytes(self, duration_s: float) -> int:
        """Return the size of the part of the film that each client has to itself."""
        return ceil(self.bytes_per_s * (self.lead_s + duration_s)) if self.role is PacedClient.view else 0

    def plans(self, owner: Client, start_s: float, duration_s: float) -> list[Plan]:
        """Return what each client does.

        owner: has the crowd's key and address.
        start_s: the time of the first arrival.
        duration_s: the length of the measurement.
        """
        is_upload = self.role is PacedClient.upload
        method = "PUT" if self.role in (PacedClient.upload, PacedClient.pause_upload) else "GET"
        plans = []
        for number in range(self.size):
            arrival_s = start_s + number * ARRIVAL_S
            plan = Plan(
                url=owner.store.signed(method, self.target.format(number), owner.signer),
                source_host=owner.address,
                bytes_per_s=self.bytes_per_s,
                connect_s=arrival_s,
                begin_s=start_s + self.lead_s if self.role is PacedClient.ask_once else arrival_s,
                end_s=(arrival_s if is_upload else start_s) + self.lead_s + duration_s,
                offset=number * self.viewed_bytes(duration_s),
            )
            plans.append(plan)
        return plans


def _light(summary: str, role: Role, target: str, bytes_per_s: int) -> Crowd:
    return Crowd(summary, 1, role, target, bytes_per_s, is_same_client=False)


_LISTINGS = Crowd(
    "listings of 1,000 objects, all at once", 1000, PacedClient.ask_once, "?list-type=2&prefix=tree/", needs="tree"
)
CROWDS = {
    "viewers_100": Crowd("downloads at 2 Mbit/s", 100, PacedClient.view, "/film", 2 * MBIT),
    "viewers_1000": Crowd("downloads at 200 kbit/s", 1000, PacedClient.view, "/film", 200 * KBIT),
    "uploaders_200": Crowd("uploads at 400 kbit/s", 200, PacedClient.upload, "/slow/{}", 400 * KBIT),
    "paused_films": Crowd("1,000 paused downloads of 64 MiB", 1000, PacedClient.pause_download, "/down"),
    "paused_photos": Crowd("1,000 paused downloads of 1 MiB", 1000, PacedClient.pause_download, "/photo"),
    "paused_uploads": Crowd("1,000 uploads that pause after 250 kB", 1000, PacedClient.pause_upload, "/slow/{}"),
    "paused_encrypted": Crowd(
        "the same to an encrypted bucket", 1000, PacedClient.pause_upload, ENCRYPTED + "/{}", needs="encryption"
    ),
    "listers_1000": _LISTINGS,
    "other_listers_1000": _LISTINGS._replace(summary="the same with another key and address", is_same_client=False),
}
LIGHT = {
    "light_gets": _light("7 GETs of 4 KiB per second", PacedClient.poll, "/mine", 7 * SMALL_BYTES),
    "light_up_20m": _light("an upload at 20 Mbit/s", PacedClient.upload, "/slow/{}", 20 * MBIT),
    "light_up_100m": _light("an upload at 100 Mbit/s", PacedClient.upload, "/slow/{}", 100 * MBIT),
    "light_down_20m": _light("a download at 20 Mbit/s", PacedClient.view, "/film", 20 * MBIT),
    "light_down_100m": _light("a download at 100 Mbit/s", PacedClient.view, "/film", 100 * MBIT),
}


def provide_clips(client: Client) -> None:
    """Store what the measured client downloads beside a crowd, and the object of `paused_photos`."""
    client.store.request("PUT", client.store.signed("PUT", "/photo"), os.urandom(MIB))
    for clip in CLIPS:
        client.store.request("PUT", client.store.signed("PUT", clip), os.urandom(CLIP_BYTES))


def provide_film(client: Client, viewed_bytes: Iterable[int]) -> None:
    """Store the object that viewers read, unless there are none.

    viewed_bytes: how much each crowd reads in a turn.
    """
    viewed_mib = ceil(max(viewed_bytes, default=0) / MIB)
    if not viewed_mib:
        return
    size_mib = viewed_mib + FILM_TAIL_MIB
    body = (os.urandom(MIB) for _ in range(size_mib))
    with closing(client.connection()) as connection:
        connection.request("PUT", client.path("PUT", "/film"), body, {"Content-Length": str(size_mib * MIB)})
        body_of(connection)
