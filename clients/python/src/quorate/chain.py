"""The transfer of the roster chain in pages, since it can be longer than a message."""

from __future__ import annotations

import time

from .asking import Link
from .errors import PartyError
from .roster import MAX_CHAIN
from .v1 import client_pb2, types_pb2

#: The size of a coordinator's page, in bytes.
PAGE = 960 * 1024
#: The limit for a chain's bytes: above any real chain, and small enough for `roster.json`.
MAX_BYTES = 32 * 1024 * 1024


def fetch_chain(link: Link, timeout: float, *, after: int = 0, most: int | None = None) -> list[bytes]:
    """The encoded rosters that a coordinator knows after a version, oldest first, and unverified."""
    chain: list[bytes] = []
    end, size, most = time.monotonic() + timeout, 0, most or MAX_BYTES
    while True:
        version = types_pb2.ProtocolVersion(major=1, minor=0)
        request = client_pb2.GetRosterRequest(version=version, after=after + len(chain))
        answer = link.call("GetRoster", request, client_pb2.GetRosterResponse, end - time.monotonic())
        if answer.HasField("version") and answer.version.major != 1:
            raise PartyError(
                link.party, f"speaks version {answer.version.major} of the protocol, expected 1"
            )._coded("rejected")
        page = list(answer.rosters)
        # A coordinator of release 0.1.0 sends the whole chain, also when it is asked for more.
        if chain and page[:1] == chain[:1]:
            return chain
        chain += page
        length = sum(map(len, page))
        size += length
        if size > most:
            raise PartyError(link.party, f"sends a roster chain of more than {most} bytes")
        # No roster fills half a page, so only the last page can be this short.
        if length < PAGE // 2 or len(chain) >= MAX_CHAIN:
            return chain
