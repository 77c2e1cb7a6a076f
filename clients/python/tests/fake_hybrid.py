"""The nodes' side of hybrid keys for the fake cluster, by docs/protocol/hybrid.md."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric.mlkem import MLKEM768PrivateKey, MLKEM768PublicKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from fake import FakeCluster, Link, Node, read_head, replace, split_item

from quorate.certificate import EpochPublic, KeyRecord
from quorate.group import encode_scalar, random_scalar
from quorate.hashing import H32, H, Hs, verify
from quorate.seating import Seating
from quorate.v1 import types_pb2
from quorate.wire import Reader, prefixed, u8, u16, u32, u64


def seats_in(byte: int) -> list[int]:
    return [seat for seat in range(7) if byte >> seat & 1]


def words(data: bytes) -> list[bytes]:
    return [data[at : at + 32] for at in range(0, len(data), 32)]


class Layer:
    """The secret `S_A` of each set, and what follows from them."""

    def __init__(self, n: int, secrets: dict[int, bytes]):
        self.secrets = secrets
        self.keys = [MLKEM768PrivateKey.from_seed_bytes(H("subset/seat.", self.own(d))) for d in range(n)]

    @classmethod
    def draw(cls, t: int, n: int) -> Layer:
        sets = [byte for byte in range(1 << n) if len(seats_in(byte)) == n - t + 1]
        return cls(n, {s: b"".join(encode_scalar(random_scalar()) for _ in seats_in(s)) for s in sets})

    def of_seat(self, seat: int) -> list[tuple[int, bytes]]:
        return [(byte, secret) for byte, secret in self.secrets.items() if seat in seats_in(byte)]

    def own(self, seat: int) -> bytes:
        return b"".join(words(secret)[seats_in(byte).index(seat)] for byte, secret in self.of_seat(seat))

    def public(self, purpose: str) -> bytes:
        commitments = (
            H32("subset/set.", u8(byte), b"".join(H32("subset/commit.", r) for r in words(secret)))
            for byte, secret in self.secrets.items()
        )
        keys = (key.public_key().public_bytes_raw() for key in self.keys if purpose == "decrypt")
        return b"".join((*commitments, *keys))

    def values(self, seat: int, scope: tuple[bytes, ...], label: bytes, nonce: bytes) -> list[bytes]:
        hashed = H("wrap/input.", *scope, label, nonce)
        keys = (H32("subset/key.", u8(byte), secret) for byte, secret in self.of_seat(seat))
        return [H32("subset/value.", key, hashed) for key in keys]

    def share(self, seat: int, scope: tuple[bytes, ...], label: bytes, kem: bytes, slots: bytes) -> bytes:
        slot = slots[1120 * seat : 1120 * (seat + 1)]
        capsule, masked = slot[:1088], int.from_bytes(slot[1088:], "little")
        secret = self.keys[seat].decapsulate(capsule)
        return encode_scalar(masked - Hs("subset/mask.", secret, capsule, *scope, u8(seat), label, kem[:32]))


class HybridCluster(FakeCluster):
    """Its seats run against the order of the indices, so that no test passes by confusing the two."""

    def __init__(self, path: Path, n: int = 5, t: int = 3):
        super().__init__(path, n, t)
        self.layer = Layer.draw(t, n)
        holders = tuple((member, n - member[0]) for member in self.committee.members)
        self.seated = replace(self.committee, seating=Seating(holders))

    def hybrid(self, name: str, purpose: str, *, moves: bool = False, **changes: Any) -> KeyRecord:
        values = prefixed(changes.pop("values", self.layer.public(purpose)))
        more = words(values + bytes(-len(values) % 32))
        changes = {"committee": self.seated, "fragile": True} | changes
        make = self.move if moves else self.record
        return make(
            name, purpose, public=lambda p: replace(p, commitments=(*p.commitments, *more)), **changes
        )


class HybridLink(Link):
    """Its nodes demand a valid reply card, and seal every answer twice."""

    fake: HybridCluster

    def evaluate(self, node: Node, request: Any) -> types_pb2.NodeAnswer:
        client, _, _, _, reply_key, *_ = read_head(request.head)
        r = Reader(request.statements[-1])
        r.kind("QRKY")
        keys, signature = r.take(32 + 1184, "keys"), r.take(64, "signature")
        r.finish()
        assert keys[:32] == reply_key and verify(
            client, "sig/reply-key.", self.fake.fingerprint, keys, signature
        )
        self.inner_key = MLKEM768PublicKey.from_public_bytes(keys[32:])
        return super().evaluate(node, request)

    def seat_words(self, node: Node, public: EpochPublic, label: bytes, items: list[bytes]) -> list[bytes]:
        if public.committee.seating is None:
            return []
        layer, seat = self.fake.layer, len(self.fake.nodes) - node.index
        scope = public.fingerprint, public.key.encode(), u32(public.version)
        if public.purpose == "wrap":
            return [value for nonce in items for value in layer.values(seat, scope, label, nonce)]
        return [layer.share(seat, scope, label, *split_item(item)[1:]) for item in items]

    def inner_seal(self, node: Node, plain: bytes) -> bytes:
        secret, capsule = self.inner_key.encapsulate()
        cipher = ChaCha20Poly1305(H32("kem/session.", secret, capsule))
        sealed = cipher.encrypt(bytes(4) + u64(node.counter), plain, None)
        return b"QPQA" + u16(1) + capsule + u64(node.counter) + prefixed(sealed)
