"""Verdicts on keys and orders under the newest seal, whose parts a client fetches and pins as needed."""

from __future__ import annotations

import contextlib
import enum
import time
from collections.abc import Callable

from .asking import Link
from .belief import Belief, Judged
from .errors import CodecError, HomeError, PartyError, VerificationError
from .home import Home
from .orders import Front
from .roster import Cluster
from .seal import Seal, newest_recovery, sealing_roster
from .v1 import authority_pb2
from .wire import Signed

#: The most parts of a seal that are fetched ahead of need, so that pins work in an outage: 256 KiB, or about
#: two thousand keys.
SMALL_SEAL = 9


class Verdict(enum.Enum):
    BELIEVED = enum.auto()
    #: It rests on former operators or nodes, and the seal does not have it.
    VOID = enum.auto()
    #: A part of the seal is missing. A party that withholds it must not make anything look void.
    UNKNOWN = enum.auto()


class Verdicts:
    """Judges by the newest seal of a roster chain. Without a seal, all that verifies is believed."""

    def __init__(self, home: Home, cluster: Callable[[], Cluster], refresh_roster: Callable[[Link], None]):
        self._home, self._cluster, self._refresh_roster = home, cluster, refresh_roster
        self._seal: Seal | None = None

    def judge(self, judged: Judged) -> Verdict:
        """Judges by the parts of the seal that are in memory or pinned."""
        belief = self._belief()
        if belief is None or belief.believes(judged):
            return Verdict.BELIEVED
        missing = self._missing_part(belief, judged)
        if belief.believes(judged):
            return Verdict.BELIEVED
        return Verdict.VOID if missing is None else Verdict.UNKNOWN

    def believes(self, link: Link, judged: Judged, timeout: float) -> bool:
        """Fetches the parts that decide. `False` means void: a missing part raises an error instead."""
        end = time.monotonic() + timeout
        while (verdict := self.judge(judged)) is Verdict.UNKNOWN:
            belief = self._belief()
            if belief is not None and (part := self._missing_part(belief, judged)) is not None:
                self._fetch_part(link, belief.seal, part, end)
        return verdict is Verdict.BELIEVED

    def require(self, link: Link, judged: Judged, what: str, timeout: float) -> None:
        """Blames a coordinator for showing what only former operators or nodes vouch for."""
        known, failure = self._cluster(), None
        try:
            if self.believes(link, judged, timeout):
                return
        except PartyError as error:
            if error.silent:
                raise
            failure = error
        # A newer seal may have adopted it, and the cluster may have dropped the older seal.
        with contextlib.suppress(PartyError):
            self._refresh_roster(link)
        if self._cluster() is known:
            raise failure or _void(link.party, what)
        if not self.believes(link, judged, timeout):
            raise _void(link.party, what)

    def predates_recovery(self, order: Signed) -> bool:
        """Returns whether an order was given before the newest recovery."""
        return Front.from_order(order).roster_version < newest_recovery(self._cluster())

    def prefetch(self, link: Link, timeout: float) -> None:
        """Fetches all of a small seal. A failure is harmless, since each part is fetched when needed."""
        belief = self._belief()
        if belief is None:
            return
        seal, part, end = belief.seal, 0, time.monotonic() + timeout
        with contextlib.suppress(PartyError, VerificationError):
            while part < seal.parts <= SMALL_SEAL:
                if not self._load_part(seal, part):
                    self._fetch_part(link, seal, part, end)
                part += 1

    def _belief(self) -> Belief | None:
        cluster, seal = self._cluster(), self._seal
        sealing = sealing_roster(cluster)
        if sealing is None:
            return None
        if seal is None or seal.nonce != sealing.nonce:
            seal = self._seal = Seal(sealing.nonce)
        return Belief(cluster, sealing, seal)

    def _missing_part(self, belief: Belief, judged: Judged) -> int | None:
        """Loads the pinned parts that decide, and returns the first one that has no pin."""
        missing = []
        for entry in belief.entries(judged):
            while (part := belief.seal.missing_for(entry)) is not None:
                # Go on with the other entries: the pinned page of one of them may be enough.
                if not self._load_part(belief.seal, part):
                    missing.append(part)
                    break
        return next(iter(missing), None)

    def _load_part(self, seal: Seal, part: int) -> bool:
        """Returns whether a part is in memory, after reading its pin if necessary."""
        if not seal.has_part(part):
            # The roster vouches for a part, so a damaged pin is simply fetched again.
            with contextlib.suppress(CodecError, HomeError):
                if (data := self._home.seal_pin(seal.nonce, part)) is not None:
                    seal.add(part, data)
        return seal.has_part(part)

    def _fetch_part(self, link: Link, seal: Seal, part: int, end: float) -> None:
        request = authority_pb2.SealRequest(nonce=seal.nonce, part=part)
        answer = link.call("ReadSeal", request, authority_pb2.SealResponse, end - time.monotonic())
        try:
            seal.add(part, answer.part)
        except CodecError as error:
            raise VerificationError(link.party, f"sent {error}") from None
        self._home.put_seal_pin(seal.nonce, part, answer.part)


def _void(party: str, what: str) -> VerificationError:
    return VerificationError(
        party,
        f"sent {what}, which rests on operators or nodes that have left the roster, and which the roster's "
        "seal does not have; if it is genuine, operators adopt it: `quorate cluster seal`",
    )
