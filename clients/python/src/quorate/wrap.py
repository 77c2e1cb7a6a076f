"""One-time AES-256-GCM keys that a quorum computes from public nonces: docs/protocol/wrap.md."""

from __future__ import annotations

import hmac
import secrets
from dataclasses import dataclass, field

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from .errors import CiphertextError
from .group import Point
from .hashing import H
from .request import NONCE_BYTES
from .voprf import hash_to_group
from .wire import u32

TAG_BYTES = 16
#: The longest plaintext that is wrapped as it is.
MAX_WRAP = 64 * 1024
WRONG_WRAPPING = (
    "the ciphertext was changed, or wrapped under another encryption context, another key or other data"
)


def draw_nonce(plaintext: bytes, other_data: bytes) -> bytes:
    """Draws a nonce that depends on the plaintext, so that a broken generator repeats no key."""
    return H("wrap/nonce.", secrets.token_bytes(32), plaintext, other_data)[:NONCE_BYTES]


class CommitmentError(Exception):
    """The one-time key is not the one that was committed to: a bad ciphertext, or a liar."""


@dataclass(frozen=True)
class OneTimeKey:
    """The key of one wrapping, and the commitment to it."""

    key: bytes = field(repr=False)
    commitment: bytes

    def committed(self, commitment: bytes) -> bytes:
        """The key, if it is the one that was committed to. Compared in constant time."""
        if not hmac.compare_digest(self.commitment, commitment):
            raise CommitmentError
        return self.key

    def seal(self, plaintext: bytes, other_data: bytes) -> bytes:
        """Ciphertext and tag. The zero nonce is safe: the key serves once."""
        return AESGCM(self.key).encrypt(bytes(12), plaintext, other_data)

    def open(self, sealed: bytes, other_data: bytes) -> bytes:
        """Decrypts. The key must come from proven partials, because AES-GCM does not commit to it."""
        try:
            return AESGCM(self.key).decrypt(bytes(12), sealed, other_data)
        except InvalidTag:
            raise CiphertextError(WRONG_WRAPPING) from None


@dataclass(frozen=True)
class HybridKey(OneTimeKey):
    """A one-time key whose tag commits to it. Without a header, the commitment is that tag's secret key."""

    commitment: bytes = field(repr=False)

    def seal(self, plaintext: bytes, other_data: bytes) -> bytes:
        ciphertext = self._counter_mode(plaintext)
        return ciphertext + self._tag(ciphertext, other_data)

    def open(self, sealed: bytes, other_data: bytes) -> bytes:
        ciphertext, tag = sealed[:-TAG_BYTES], sealed[-TAG_BYTES:]
        if not hmac.compare_digest(tag, self._tag(ciphertext, other_data)):
            raise CiphertextError(WRONG_WRAPPING)
        return self._counter_mode(ciphertext)

    def _counter_mode(self, data: bytes) -> bytes:
        """AES-GCM without its tag, which is its own inverse."""
        return AESGCM(self.key).encrypt(bytes(12), data, None)[:-TAG_BYTES]

    def _tag(self, ciphertext: bytes, other_data: bytes) -> bytes:
        return H("wrap/tag.", self.commitment, other_data, ciphertext)[:TAG_BYTES]


@dataclass(frozen=True)
class Scope:
    """The values that wrappings bind. The epoch is not one, since ciphertexts outlive a reshare."""

    fingerprint: bytes
    key: str
    version: int
    label: bytes

    def _parts(self) -> tuple[bytes, bytes, bytes]:
        return self.fingerprint, self.key.encode(), u32(self.version)

    def point(self, nonce: bytes) -> Point:
        """Hashes a nonce to the point that each node multiplies by its share."""
        return hash_to_group(H("wrap/input.", *self._parts(), self.label, nonce))

    def one_time_key(self, header: bytes, nonce: bytes, shared: Point) -> OneTimeKey:
        wide = H("wrap/dem.", *self._parts(), header, self.label, nonce, shared.encode())
        return OneTimeKey(wide[:32], wide[32:])

    def hybrid_key(self, header: bytes, nonce: bytes, shared: Point, values: bytes) -> HybridKey:
        """`values` are those of all sets, joined."""
        wide = H("wrap/hybrid.", *self._parts(), header, self.label, nonce, shared.encode(), values)
        return HybridKey(wide[:32], wide[32:])


def split_wrapped(wrapped: bytes) -> tuple[bytes, bytes]:
    """Nonce, and ciphertext with tag."""
    least = NONCE_BYTES + TAG_BYTES
    if not least <= len(wrapped) <= least + MAX_WRAP:
        raise CiphertextError(
            f"something wrapped has {least} to {least + MAX_WRAP} bytes, got {len(wrapped)}: it is "
            "truncated or extended, or no wrapping"
        )
    return wrapped[:NONCE_BYTES], wrapped[NONCE_BYTES:]
