"""The seats of a hybrid key version, their holders, and their sets: docs/protocol/hybrid.md."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from math import comb

from .errors import CodecError
from .mlkem import KEY_BYTES, check_key
from .wire import Reader, ascending, listed, u8, u16

#: The code of this layer in a committee.
HYBRID = 2
#: The purposes of keys that can be hybrid.
HYBRID_PURPOSES = ("decrypt", "wrap")
MAX_HOLDERS = 256

#: A node's index and identity.
Member = tuple[int, bytes]


@dataclass(frozen=True)
class Seating:
    """Every node that was ever given a seat of the version, with that seat."""

    holders: tuple[tuple[Member, int], ...]

    @classmethod
    def read(cls, r: Reader) -> Seating:
        r.word({HYBRID: "hybrid"}, "layer")
        holders = r.many(MAX_HOLDERS, "seating", lambda r: ((r.index(), r.public_key()), r.u8("seat")))
        ascending(holders, "seating", lambda holder: holder[0])
        seats: dict[int | bytes, int] = {}
        for member, seat in holders:
            if any(seats.setdefault(name, seat) != seat for name in member):
                raise CodecError(f"seating: node {member[0]} has a second seat")
        return cls(tuple(holders))

    def to_bytes(self) -> bytes:
        return u8(HYBRID) + listed([u16(i) + identity + u8(seat) for (i, identity), seat in self.holders])

    def seat(self, member: Member) -> int | None:
        return next((seat for holder, seat in self.holders if holder == member), None)

    def check_members(self, members: list[Member], threshold: int) -> None:
        """Checks that the members fill all seats, and that one of them is spare."""
        seats = set(range(len(members)))
        if threshold >= len(members):
            raise CodecError("committee: a hybrid key is shared among more nodes than its threshold")
        if set(map(self.seat, members)) != seats or any(seat not in seats for _, seat in self.holders):
            raise CodecError(f"seating: each member must have one of the {len(members)} seats for itself")

    def contains(self, earlier: Seating) -> bool:
        return set(earlier.holders) <= set(self.holders)


@dataclass(frozen=True)
class Seats:
    """The public side of a hybrid version's layer. No epoch changes it."""

    t: int
    n: int
    #: The ML-KEM key of each seat; none if the key wraps.
    keys: tuple[bytes, ...] = ()

    @classmethod
    def parse(cls, data: bytes, t: int, n: int, purpose: str) -> Seats:
        r = Reader(data)
        r.take(32 * comb(n, t - 1), "commitments of the sets")  # only nodes open them
        keys = [r.take(KEY_BYTES, "key of a seat") for _ in range(n if purpose == "decrypt" else 0)]
        r.finish()
        return cls(t, n, tuple(map(check_key, keys)))

    @property
    def agreement(self) -> int:
        """`w`, the number of answers that must agree. They withstand `w − t` liars."""
        return min((self.n + self.t + 1) // 2, 2 * self.t - 1)

    @cached_property
    def sets(self) -> tuple[int, ...]:
        """All sets of `n − t + 1` seats as bytes, in their order."""
        return tuple(s for s in range(1 << self.n) if s.bit_count() == self.n - self.t + 1)

    def sets_of(self, seat: int) -> list[int]:
        return [s for s in self.sets if s >> seat & 1]

    @property
    def words(self) -> int:
        """The words of an answer for each item: a partial, and a share or the values of the seat's sets."""
        return 2 if self.keys else 1 + comb(self.n - 1, self.t - 1)
