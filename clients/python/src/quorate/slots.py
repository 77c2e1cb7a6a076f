"""The slots of a hybrid ciphertext, which share its second key `K` among the seats."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field

from . import mlkem, tdh2
from .group import B, L, decode_scalar, encode_scalar, random_scalar
from .hashing import H32, Hs
from .seating import Seats
from .sharing import lagrange_at_zero
from .wire import u8

SLOT_BYTES = mlkem.CAPSULE_BYTES + 32


def bound_header(header: bytes, slots: bytes) -> bytes:
    """Returns the header under which TDH2 verifies and opens a ciphertext."""
    return header + H32("tdh2/seats.", slots) if slots else header


@dataclass(frozen=True)
class Sender:
    """Fills slots. They follow from `K`, so whoever opens a ciphertext can fill them again."""

    binding: tdh2.Binding
    seats: Seats
    label: bytes
    u: bytes
    second: bytes = field(repr=False)

    def share(self, seat: int) -> int:
        """`f(seat + 1)`."""
        terms = (
            Hs("subset/coefficient.", self.second, u8(i)) * pow(seat + 1, i, L)
            for i in range(1, self.seats.t)
        )
        return (decode_scalar(self.second) + sum(terms)) % L

    def slot(self, seat: int) -> bytes:
        coins = H32("subset/coins.", self.second, u8(seat))
        capsule, secret = mlkem.encapsulate(self.seats.keys[seat], coins)
        mask = Hs("subset/mask.", secret, capsule, *self.binding.parts(), u8(seat), self.label, self.u)
        return capsule + encode_scalar(self.share(seat) + mask)


def encapsulate(binding: tdh2.Binding, seats: Seats, label: bytes, header: bytes) -> tuple[bytes, bytes]:
    """Returns the encapsulation followed by the slots, and the fresh payload key inside."""
    payload_key, r, second = secrets.token_bytes(32), random_scalar(), encode_scalar(random_scalar())
    sender = Sender(binding, seats, label, (r * B).encode(), second)
    slots = b"".join(map(sender.slot, range(seats.n)))
    bound = bound_header(header, slots)
    return tdh2.seal(binding, label, bound, payload_key, r, random_scalar(), second) + slots, payload_key


def second_key(shares: Mapping[int, bytes]) -> bytes:
    """Interpolates `K` from the shares of `t` seats. `CodecError` if one is no scalar."""
    weights = lagrange_at_zero([seat + 1 for seat in shares])
    return encode_scalar(sum(w * decode_scalar(s) for w, s in zip(weights, shares.values(), strict=True)))
