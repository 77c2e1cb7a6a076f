"""ECDSA and tokens with fake nodes, whose shares come from a dealer instead of rounds."""

from __future__ import annotations

import hashlib
import random
from collections.abc import Callable
from dataclasses import replace
from itertools import combinations
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from fake import Answering, FakeCluster, Link, Node, flip

from quorate import (
    Client,
    EcdsaSignature,
    InvalidError,
    NoQuorumError,
    RefusedError,
    Report,
    SignatureError,
    VerificationError,
    presignatures,
)
from quorate.certificate import EpochPublic
from quorate.curves import CURVES
from quorate.ecdsa import Status, Task, combine
from quorate.hashing import H32
from quorate.home import Home
from quorate.wire import Reader, u8, u16

SUITE = "ecdsa-p256"
ORDER = CURVES[SUITE].order
SECRET = 2**200 + 7


def point(scalar: int) -> ec.EllipticCurvePublicKey:
    return ec.derive_private_key(scalar, ec.SECP256R1()).public_key()


def share(seed: bytes, signers: list[int], node: int, digest: bytes) -> list[bytes]:
    rng = random.Random(seed)  # noqa: S311
    nonce = rng.randrange(1, ORDER)
    mask = {i: rng.randrange(1, ORDER) for i in signers}[node]
    r = point(nonce).public_numbers().x
    return [(n % ORDER).to_bytes(32) for n in (r, mask * nonce, mask * (int.from_bytes(digest) + r * SECRET))]


class Signers(Link):
    """Three of five nodes with the key `ec`, and their client."""

    def __init__(self, path: Path, change: Callable[[bytes], bytes] = bytes):
        super().__init__(FakeCluster(path))
        points = [point(n).public_bytes(Encoding.X962, PublicFormat.CompressedPoint) for n in (SECRET, 2, 3)]
        packed = change(H32("curve/point.", b"P-256", points[0]) + b"".join(points) + bytes(29))
        words = tuple(packed[at : at + 32] for at in range(0, len(packed), 32))
        self.fake.record(
            "ec", "sign", suite=SUITE, public=lambda p: replace(p, suite=SUITE, commitments=words)
        )
        self.nodes = self.fake.nodes
        self.client = Client(Home(path), links=[self])
        self.spent: set[tuple[int, bytes]] = set()
        self.is_full = False

    def sign(self, node: Node, public: EpochPublic, scalar: int, operation: str, items: list[bytes]) -> Any:
        if public.suite != SUITE:
            return super().sign(node, public, scalar, operation, items)
        assert sum(map(len, items)) < 2**20
        words = [bytes(32)]
        for item in items:
            r = Reader(item)
            r.kind("QECD")
            assert r.epoch() == public.epoch
            signers = r.many(3, "signers", Reader.index)
            if node.index not in signers:
                return 9
            task = r.u8("task")
            seed = u16(len(self.carried)) + item
            if task == Task.PRESIGN:
                handles = [H32("handle", seed, u16(i)) for i in range(r.u16("count"))]
                node.nonces.update(dict.fromkeys(handles, signers))
                return 14 if self.is_full else words + handles
            if task == Task.PRESIGNED:
                seed = r.hash32("handle")
                assert (node.index, seed) not in self.spent, "a handle was sent twice"
                self.spent.add((node.index, seed))
                if node.nonces.pop(seed, None) != signers or node.forgets:
                    return 13
            is_digest = task == Task.DIGEST
            digest = r.hash32("digest") if is_digest else hashlib.sha256(r.blob(2**16, "message")).digest()
            r.finish()
            words += share(seed, signers, node.index, digest)
        return words

    def sign_and_verify(self, *messages: bytes) -> Report:
        self.operations.clear()
        signatures, report = self.client.sign_ecdsa_batch("ec", messages)
        for message, signature in zip(messages, signatures, strict=True):
            point(SECRET).verify(signature.to_der(), message, ec.ECDSA(SHA256()))
            assert signature.s <= ORDER // 2
        return report


@pytest.fixture
def signers(tmp_path: Path) -> Signers:
    return Signers(tmp_path)


def reports(status: int, peer: int = 0, times: int = 1000) -> Callable[[Answering], None]:
    remaining = iter(range(1, times + 1))

    def lie(answer: Answering) -> None:
        if next(remaining, None):
            answer.partials[0] = u8(status) + u16(peer) + bytes(29)

    return lie


def spoils(operation: str, word: bytes = b"\1" * 32) -> Callable[[Answering], None]:
    def lie(answer: Answering) -> None:
        if answer.operation == operation:
            answer.partials[-1] = word

    return lie


def test_presignatures_sign_only_messages_and_expire(
    signers: Signers, monkeypatch: pytest.MonkeyPatch
) -> None:
    signers.client.prepare_signing("ec", 21)
    signers.sign_and_verify(*(bytes([i]) * 2**16 for i in range(20)))
    digest = hashlib.sha256(b"x").digest()
    signers.client.verify_ecdsa("ec", b"x", signers.client.sign_ecdsa_digest("ec", digest))
    assert signers.operations == ["sign", "sign", "sign-digest"]
    monkeypatch.setattr(presignatures, "LIFE", -1)
    signers.sign_and_verify(b"x")
    assert signers.operations == ["sign-commit", "sign"]


def test_stock_grows_with_demand(signers: Signers) -> None:
    for _ in range(1 + 2 + 4 + 8):
        signers.client.sign_ecdsa("ec", b"x")
    assert signers.operations.count("sign-commit") == 4


@pytest.mark.parametrize("liars", list(combinations(range(1, 6), 2)))
def test_no_two_liars_stop_signing(signers: Signers, liars: tuple[int, int]) -> None:
    signers.nodes[liars[0]].lie = spoils("sign")
    signers.nodes[liars[1]].lie = spoils("sign-commit")
    report = signers.sign_and_verify(b"x")
    assert set(report.nodes).isdisjoint(liars) and set(report.suspects) <= set(liars) and not report.liars
    # The next call begins with the set that has worked.
    assert signers.sign_and_verify(b"y") == Report(report.nodes)


@pytest.mark.parametrize(
    ("lie", "expected"),
    [
        (reports(Status.PAIRING, 2, times=11), Report([1, 2, 3])),
        (reports(Status.PAIRING, 1), Report([2, 4, 5])),
        (reports(Status.WAITING, 1), Report([2, 4, 5])),
        (reports(Status.ACCUSES, 2), Report([3, 4, 5], suspects=[1, 2])),
        (reports(Status.SPOILED), Report([2, 3, 4], suspects=[1])),
        (reports(Status.ACCUSES, 1), Report([2, 3, 4], liars=[1])),
        (reports(Status.ACCUSES, 5), Report([2, 3, 4], liars=[1])),
        (reports(9), Report([2, 3, 4], liars=[1])),
        (spoils("sign", ORDER.to_bytes(32)), Report([2, 3, 4], liars=[1])),
    ],
)
def test_blame_follows_the_evidence(signers: Signers, lie: Any, expected: Report) -> None:
    signers.nodes[1].lie = lie
    assert signers.sign_and_verify(b"x") == expected


def test_only_signers_lie_by_refusing_an_item(signers: Signers) -> None:
    def misdirect(operation: str, request: Any) -> None:
        del request.avoid[:]
        request.want = len(signers.nodes)

    signers.question = misdirect
    signers.nodes[1].refuse = (9, 0)
    assert signers.sign_and_verify(b"x") == Report([2, 3, 4], liars=[1])


def test_stalled_set_leaves_time_for_another(signers: Signers, monkeypatch: pytest.MonkeyPatch) -> None:
    # The first request takes longer than the whole call may.
    readings = iter([0.0])
    clock = SimpleNamespace(monotonic=lambda: next(readings, 1000.0))
    monkeypatch.setattr("quorate.ecdsa_signing.time", clock)
    signers.nodes[1].lie = reports(Status.PAIRING, 1)
    assert signers.sign_and_verify(b"x") == Report([2, 4, 5])


def test_three_liars_yield_no_signature(signers: Signers) -> None:
    for node in (1, 3, 5):
        signers.nodes[node].lie = spoils("sign")
    with pytest.raises(VerificationError, match="no set without a liar"):
        signers.sign_and_verify(b"x")


def test_lost_presignatures_cost_no_new_pairs(signers: Signers) -> None:
    signers.client.prepare_signing("ec", 4)
    signers.nodes[2].starts_again()
    assert signers.sign_and_verify(b"x") == Report([1, 2, 3])
    assert signers.operations == ["sign", "sign-commit", "sign"]
    signers.nodes[2].forgets = True
    assert signers.sign_and_verify(b"x") == Report([1, 2, 3])
    signers.is_full = True
    signers.nodes[3].busy = 1
    assert signers.sign_and_verify(b"x") == Report([1, 2, 3])
    with pytest.raises(RefusedError, match="too many unused"):
        signers.client.prepare_signing("ec", 1)


def test_refusal_differs_from_an_outage(signers: Signers) -> None:
    for node in (1, 2, 5):
        signers.nodes[node].up = False
    with pytest.raises(NoQuorumError, match=r"2 of the 3.*unreachable"):
        signers.sign_and_verify(b"x")
    for node in signers.nodes.values():
        node.refuse = (2, None)
        node.up = node.index != 1
    with pytest.raises(RefusedError, match="not granted"):
        signers.sign_and_verify(b"x")


def test_cancelling_shares_raise_nothing() -> None:
    for other in ((1, ORDER - 1, 1), (1, 1, ORDER - 1)):
        shares = [[n.to_bytes(32) for n in numbers] for numbers in ((1, 1, 1), other)]
        assert combine(point(SECRET), ORDER, bytes(32), shares) is None


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (lambda packed: flip(packed, 32), "not the hash"),
        (lambda packed: flip(packed, 159), "padding"),
        (lambda packed: packed[:98] + bytes(62), "compressed point"),
        (lambda packed: packed + bytes(32), "exactly 5"),
    ],
)
def test_malformed_commitments_are_refused(tmp_path: Path, change: Any, reason: str) -> None:
    with pytest.raises(VerificationError, match=reason):
        Signers(tmp_path, change).client.key("ec")


def test_verification_is_offline_and_strict(signers: Signers) -> None:
    signature = signers.client.sign_ecdsa("ec", b"x")
    assert EcdsaSignature.from_bytes(signature.to_bytes()) == signature
    signers.down = True
    pinned = Client(Home(signers.fake.home), links=[signers]).key("ec")
    pinned.verify_ecdsa(b"x", replace(signature, s=ORDER - signature.s))
    for mistake in (
        lambda: pinned.verify_ecdsa(b"y", signature),
        lambda: pinned.verify_ecdsa(b"x", replace(signature, s=ORDER)),
        lambda: EcdsaSignature.from_der(signature.to_der() + b"\0"),
        lambda: EcdsaSignature.from_bytes(bytes(64)),
    ):
        with pytest.raises(SignatureError):
            mistake()


@pytest.mark.parametrize(("key", "algorithm"), [("ec", "ES256"), ("ed", "EdDSA")])
def test_pyjwt_verifies_tokens(signers: Signers, key: str, algorithm: str) -> None:
    signers.fake.record("ed", "sign")
    jwk = jwt.PyJWK(signers.client.key(key).jwk())
    token = signers.client.sign_jwt(key, {"sub": "alice"})
    assert jwt.decode(token, jwk, [algorithm]) == {"sub": "alice"}
    assert jwt.get_unverified_header(token) == {"alg": algorithm, "kid": jwk.key_id, "typ": "JWT"}
    parts = jwt.PyJWS().decode_complete(signers.client.sign_jws(key, b"\xff", header={"kid": "a"}), jwk)
    assert (parts["payload"], parts["header"]["kid"]) == (b"\xff", "a")


def test_mistakes_reach_no_node(signers: Signers) -> None:
    signers.fake.record("ed", "sign")
    client = signers.client
    for mistake in (
        lambda: client.sign("ec", b"x"),
        lambda: client.verify("ec", b"x", bytes(64)),
        lambda: client.sign_ecdsa("ed", b"x"),
        lambda: client.sign_ecdsa_batch("ec", [b"x", bytes(2**16 + 1)]),
        lambda: client.sign_ecdsa_digest("ec", bytes(48)),
        lambda: client.prepare_signing("ec", 1025),
        lambda: client.sign_jws("ec", b"x", header={"alg": "none"}),
        lambda: client.sign_jws("ec", b"x", header={"b64": False}),
        lambda: client.sign_jwt("ec", {"exp": float("nan")}),
    ):
        with pytest.raises(InvalidError):
            mistake()
    assert signers.operations == []
