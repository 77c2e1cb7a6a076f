"""The heads of ciphertexts, and the protocol that gives their keys under each kind of key.

The choice is made in each attempt, since a retry may meet a void version that was created again.
"""

from __future__ import annotations

import hmac
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Protocol, TypeVar

from . import decrypting, hybrid_decrypting, slots, stream, tdh2, wrapping
from .asking import Asking, Report
from .certificate import Key
from .decrypting import Item, Opened, Opening, binding_of
from .errors import CiphertextError
from .hybrid_wrapping import Fits, agreed_keys, fitting_keys
from .request import EncryptedHead, Head
from .wrap import WRONG_WRAPPING, OneTimeKey
from .wrapping import WRONG_COMMITMENT, Asked, Committed

#: A ciphertext's head, parsed: to a public key, or under a one-time key.
Sealed = Item | Committed
#: Wrapped data without a header: nonce, ciphertext with tag, and other data.
Bare = tuple[bytes, bytes, bytes]

In = TypeVar("In", contravariant=True)
Out = TypeVar("Out")


class Ask(Protocol[In, Out]):
    """One request, with a result for each item."""

    def __call__(self, asking: Asking, items: Sequence[In], label: bytes) -> tuple[list[Out], Report]: ...


def split(front: bytes, fingerprint: bytes) -> Sealed:
    """Parses the head at the beginning of a ciphertext."""
    head = Head.split(front, fingerprint)
    return Item.of(head) if isinstance(head, EncryptedHead) else Committed(head)


def with_slots(item: Sealed, key: Key, rest: stream.Source) -> Sealed:
    """Reads the slots that follow a hybrid ciphertext's head. Only its key tells that there are any."""
    if key.seats is None or isinstance(item, Committed):
        return item
    size = key.seats.n * slots.SLOT_BYTES
    item = replace(item, slots=read_front(rest, size))
    if len(item.slots) < size:
        raise CiphertextError("the ciphertext is truncated: its head is not whole")
    return item


def read_front(reader: stream.Source, size: int) -> bytes:
    """Reads `size` bytes, or all that are left."""
    front = b""
    while len(front) < size and (more := stream.read_some(reader, size - len(front))):
        front += more
    return front


def encapsulate(key: Key, label: bytes, header: bytes) -> tuple[bytes, bytes]:
    """Returns what follows the header under a key that decrypts, and the payload key."""
    if key.seats is None:
        return tdh2.encapsulate(binding_of(key), label, header)
    return slots.encapsulate(binding_of(key), key.seats, label, header)


def decrypt(asking: Asking, opening: Opening) -> tuple[Opened, Report]:
    """Fetches payload keys under a key that decrypts."""
    if asking.key.seats is None:
        return decrypting.decrypt(asking, opening)
    return hybrid_decrypting.decrypt(asking, asking.key.seats, opening)


def one_time_keys(asking: Asking, items: Sequence[Asked], label: bytes) -> tuple[list[OneTimeKey], Report]:
    """Fetches keys that are safe to encrypt under."""
    if asking.key.seats is None:
        return wrapping.one_time_keys(asking, items, label)
    return agreed_keys(asking, asking.key.seats, items, label)


def unwrap(asking: Asking, items: Sequence[Committed], label: bytes) -> tuple[Opened, Report]:
    """Fetches payload keys under a key that wraps."""
    if asking.key.seats is None:
        return wrapping.unwrap(asking, items, label)
    fits: list[Fits] = [partial(_has_commitment, item.head.commitment) for item in items]
    keys, report = fitting_keys(asking, asking.key.seats, [item.asked for item in items], fits, label)
    return [CiphertextError(WRONG_COMMITMENT) if key is None else key.key for key in keys], report


def unwrap_bare(asking: Asking, items: Sequence[Bare], label: bytes) -> tuple[Opened, Report]:
    """Fetches the plaintexts of wrapped data without a header."""
    asked = [Asked(b"", nonce) for nonce, _, _ in items]
    keys: Sequence[OneTimeKey | None]
    if asking.key.seats is None:
        keys, report = wrapping.one_time_keys(asking, asked, label)
    else:
        fits: list[Fits] = [partial(_has_sealed, item) for item in items]
        keys, report = fitting_keys(asking, asking.key.seats, asked, fits, label)
    return [_open_bare(key, item) for key, item in zip(keys, items, strict=True)], report


def _has_commitment(commitment: bytes, key: OneTimeKey) -> bool:
    return hmac.compare_digest(key.commitment, commitment)


def _has_sealed(item: Bare, key: OneTimeKey) -> bool:
    return isinstance(_open_bare(key, item), bytes)


def _open_bare(key: OneTimeKey | None, item: Bare) -> bytes | CiphertextError:
    try:
        return CiphertextError(WRONG_WRAPPING) if key is None else key.open(*item[1:])
    except CiphertextError as error:
        return error
