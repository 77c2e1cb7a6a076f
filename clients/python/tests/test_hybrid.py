"""Hybrid keys: the Rust code's vectors, records and seatings, and nodes that lie without a proof."""

from __future__ import annotations

import io
import secrets
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.mlkem import MLKEM768PrivateKey
from fake import Answering, Link, flip, read_head, replace
from fake_hybrid import HybridCluster, HybridLink, Layer
from vectors import load, unhex

from quorate import (
    CertificateError,
    CiphertextError,
    Client,
    CodecError,
    InvalidError,
    NoQuorumError,
    VerificationError,
    mlkem,
    slots,
    tdh2,
)
from quorate import client as client_module
from quorate.access import Grantee
from quorate.asking import most_items
from quorate.certificate import Key
from quorate.group import B, Point, random_scalar
from quorate.hashing import Identity
from quorate.home import Home
from quorate.mandates import Mandate
from quorate.orders import Committee, read_create
from quorate.reply_card import InnerKey
from quorate.seating import Seating, Seats
from quorate.sharing import combine
from quorate.wire import SUITE_OF, Reader, prefixed, u16, u64
from quorate.wrap import Scope

CONTEXT = {"app": "crm"}
SECRET = b"a secret of this length"
KEYS = ("vault", "demo")

# --- vectors -----------------------------------------------------------------------------------

VECTOR = load("hybrid")
FINGERPRINT, LABEL, HEADER, PUBLIC, VALUES = unhex(
    [VECTOR[name] for name in ("fingerprint", "label", "header", "public_key", "public_values")]
)
BINDING = tdh2.Binding(FINGERPRINT, VECTOR["key"], VECTOR["version"], PUBLIC)
SEATS = Seats.parse(VALUES, 3, 5, "decrypt")
LAYER = Layer(5, {one["set"]: bytes.fromhex(one["secret"]) for one in VECTOR["sets"]})
#: Other seats than those which the Rust code has combined.
QUORUM = (1, 3, 4)


def shared_point(answers: list[list[bytes]]) -> Point:
    return combine({VECTOR["nodes"][seat]: answers[seat][0] for seat in QUORUM}, 3)


def test_vectors_of_sets_and_wrapping_hold() -> None:
    case, bare = VECTOR["wrap"], {k: bytes.fromhex(v) for k, v in VECTOR["wrap"]["without_header"].items()}
    assert LAYER.public("decrypt") == VALUES
    assert (SEATS.sets, SEATS.agreement) == (tuple(LAYER.secrets), VECTOR["agreement"])
    nonce, answers = bytes.fromhex(case["nonce"]), [unhex(answer) for answer in case["answers"]]
    assert [a[1:] for a in answers] == [
        LAYER.values(seat, BINDING.parts(), LABEL, nonce) for seat in range(5)
    ]
    values = {s: v for seat in QUORUM for s, v in zip(SEATS.sets_of(seat), answers[seat][1:], strict=True)}
    scope, joined = Scope(FINGERPRINT, BINDING.key, BINDING.version, LABEL), map(values.get, SEATS.sets)
    given = nonce, shared_point(answers), b"".join(joined)
    key = scope.hybrid_key(HEADER, *given)
    assert [key.key, key.commitment] == unhex([case["one_time_key"], case["commitment"]])
    key, sealed = scope.hybrid_key(b"", *given), bare["ciphertext"] + bare["tag"]
    assert key.seal(bare["plaintext"], bare["other_data"]) == sealed
    assert key.open(sealed, bare["other_data"]) == bare["plaintext"]


def test_vectors_of_slots_and_decryption_hold() -> None:
    case = VECTOR["decrypt"]
    raw, filled, second = unhex([case["encapsulation"], case["slots"], case["second_key"]])
    kem, answers = tdh2.Encapsulation.parse(raw), [unhex(answer) for answer in case["answers"]]
    bound = slots.bound_header(HEADER, filled)
    assert bound.hex() == case["bound_header"] and tdh2.verify(BINDING, LABEL, bound, kem)
    assert [a[1] for a in answers] == [LAYER.share(j, BINDING.parts(), LABEL, raw, filled) for j in range(5)]
    assert slots.second_key({seat: answers[seat][1] for seat in QUORUM}) == second
    assert b"".join(map(slots.Sender(BINDING, SEATS, LABEL, raw[:32], second).slot, range(5))) == filled
    assert (
        tdh2.open_shared(BINDING, LABEL, bound, kem, shared_point(answers), second).hex()
        == case["payload_key"]
    )


def test_vector_of_the_inner_seal_holds() -> None:
    case = VECTOR["inner_seal"]
    seed, public, capsule, sealed = unhex([case[name] for name in ("seed", "key", "capsule", "sealed")])
    key = InnerKey(MLKEM768PrivateKey.from_seed_bytes(seed))
    assert key.card(Identity(bytes(32)), FINGERPRINT, bytes(32))[38:-64] == public
    assert (
        key.open(b"QPQA" + u16(1) + capsule + u64(case["counter"]) + prefixed(sealed)).hex()
        == case["plaintext"]
    )


def test_openssl_decapsulates_our_capsules() -> None:
    """It encrypts again with the same coins, so it agrees only if every bit of a capsule is right."""
    for _ in range(30):
        key = MLKEM768PrivateKey.generate()
        capsule, secret = mlkem.encapsulate(key.public_key().public_bytes_raw(), secrets.token_bytes(32))
        assert key.decapsulate(capsule) == secret


# --- calls -------------------------------------------------------------------------------------


class World:
    def __init__(self, path: Path, n: int = 5, t: int = 3):
        self.fake = HybridCluster(path / "home", n, t)
        self.fake.hybrid("vault", "wrap")
        self.fake.hybrid("demo", "decrypt")
        self.link, self.nodes = HybridLink(self.fake), self.fake.nodes
        self.client = Client(Home(self.fake.home), links=[self.link], timeout=60)


@pytest.fixture
def world(tmp_path: Path) -> World:
    return World(tmp_path)


def wrong_word(said: Answering) -> None:
    """A value or a share, which no proof covers."""
    said.partials[-1] = flip(said.partials[-1], 0)


def no_scalar(said: Answering) -> None:
    said.partials[-1] = b"\xff" * 32


def wrong_partial(said: Answering) -> None:
    said.partials[0] = (Point.decode(said.partials[0]) + random_scalar() * B).encode()


def no_point(said: Answering) -> None:
    said.partials[0] = b"\xff" * 32


def too_short(said: Answering) -> None:
    said.partials.pop()


def only_without_proofs(said: Answering) -> None:
    if said.proof is None:
        wrong_word(said)


@pytest.mark.parametrize(("t", "n"), [(2, 3), (4, 7)])
def test_every_form_of_data_opens_again(tmp_path: Path, t: int, n: int) -> None:
    world = World(tmp_path, n, t)
    client, proofs = world.client, []
    world.link.question = lambda _, request: proofs.append(read_head(request.head)[5])
    for name in KEYS:
        assert client.key(name).is_hybrid and client.key(name).suite.startswith("hybrid-")
        long, sealed, plain = secrets.token_bytes(70_000), io.BytesIO(), io.BytesIO()
        report = client.encrypt_stream(name, io.BytesIO(long), sealed, CONTEXT)
        assert len(report.nodes) == (0 if name == "demo" else {3: 3, 7: 6}[n])
        report = client.decrypt_stream(io.BytesIO(sealed.getvalue()), plain, CONTEXT)
        assert plain.getvalue() == long and len(report.nodes) == t
        made, _ = client.data_keys(name, 2, CONTEXT)
        assert client.unwrap_data_keys([m.wrapped for m in made], CONTEXT)[0] == [m.plaintext for m in made]
    wrapped = client.wrap("vault", SECRET, other_data=b"volume 7")
    assert len(wrapped) == len(SECRET) + 32
    assert client.unwrap("vault", wrapped, other_data=b"volume 7") == SECRET
    assert proofs and not any(proofs)


def test_encryption_needs_only_the_pin(world: World) -> None:
    world.client.key("demo")
    world.link.down = True
    sealed = Client(Home(world.fake.home), links=[world.link]).encrypt("demo", SECRET)
    world.link.down = False
    assert world.client.decrypt(sealed) == SECRET


def test_batches_are_split_and_bad_items_stay_in_place(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    client = world.client
    assert [most_items(client.key(name)) for name in KEYS] == [146, 174]
    monkeypatch.setattr(client_module, "most_items", lambda key: 2)
    (a, b, c), (x, y, z) = (client.encrypt_batch(name, [b"1", b"2", b"3"])[0] for name in KEYS)
    # A changed commitment, a changed capsule, and an end within the slots.
    results, report = client.decrypt_batch([a, x, flip(b, 50), flip(y, 2000), c, z[:3000], z])
    assert [r if isinstance(r, bytes) else None for r in results] == [
        b"1",
        b"1",
        None,
        None,
        b"3",
        None,
        b"3",
    ]
    assert "truncated" in str(results[5]) and report.liars == []
    assert max(map(len, world.link.carried)) == 2
    with pytest.raises(CiphertextError, match="truncated"):
        client.decrypt(z[:3000])
    wrapped = client.wrap("vault", SECRET)
    results, report = client.unwrap_batch("vault", [(b"", b""), (wrapped, b"other"), (wrapped, b"")])
    assert [type(r) for r in results] == [CiphertextError, CiphertextError, bytes] and report.liars == []


@pytest.mark.parametrize(
    "lie", [wrong_word, no_scalar, wrong_partial, no_point, too_short, only_without_proofs]
)
def test_a_liar_is_named_and_spoils_nothing(world: World, lie: Callable[[Answering], None]) -> None:
    client = world.client
    world.nodes[2].lie = lie
    (under,), first = client.encrypt_batch("vault", [SECRET])
    (wrapped,), second = client.wrap_batch("vault", [(SECRET, b"")])
    assert first.liars == second.liars == [2]
    for texts, report in (
        client.decrypt_batch([under]),
        client.decrypt_batch([client.encrypt("demo", SECRET)]),
        client.unwrap_batch("vault", [(wrapped, b"")]),
    ):
        assert (texts, report.liars) == ([SECRET], [2])
    world.nodes[2].lie = None
    assert client.decrypt(under) == client.unwrap("vault", wrapped) == SECRET


def test_a_coordinator_may_bring_more_answers_than_asked(world: World) -> None:
    sealed = [world.client.encrypt(name, SECRET) for name in KEYS]
    world.nodes[1].lie, world.link.question = wrong_word, lambda _, request: setattr(request, "want", 5)
    texts, report = world.client.decrypt_batch(sealed)
    assert (texts, report.liars) == ([SECRET, SECRET], [1])


def test_nothing_is_wrapped_without_agreement(world: World, tmp_path: Path) -> None:
    world.nodes[5].up, world.nodes[1].lie = False, wrong_word
    with pytest.raises(NoQuorumError, match="node-5"):
        world.client.wrap("vault", SECRET)
    world.nodes[4].up, world.nodes[1].lie = False, None
    with pytest.raises(NoQuorumError, match="3 of the 4"):
        world.client.encrypt("vault", SECRET)
    # At 2 of 3 a set has two holders, and nobody can tell which of them lies.
    small = World(tmp_path / "small", 3, 2)
    small.nodes[2].lie = wrong_word
    with pytest.raises(VerificationError, match="disagree") as caught:
        small.client.wrap("vault", SECRET)
    assert caught.value.nodes == (1, 2)


@pytest.mark.parametrize("name", KEYS)
def test_an_undecided_call_is_an_outage(world: World, name: str) -> None:
    sealed = world.client.encrypt(name, SECRET)
    world.nodes[4].up = world.nodes[5].up = False
    assert world.client.decrypt(sealed) == SECRET
    world.nodes[1].lie = wrong_word
    with pytest.raises(NoQuorumError, match=r"node-4.*from a lying node.*node-5"):
        world.client.decrypt(sealed)
    # Three honest nodes open it. Only a share can then be shown to be wrong.
    world.nodes[4].up = True
    texts, report = world.client.decrypt_batch([sealed])
    assert (texts, report.liars) == ([SECRET], [1] if name == "demo" else [])


def test_a_wrong_context_is_told_once_enough_agree(world: World) -> None:
    sealed = world.client.encrypt("vault", SECRET, CONTEXT)
    world.nodes[5].up = False
    with pytest.raises(CiphertextError, match="another encryption context"):
        world.client.decrypt(sealed)
    world.nodes[4].up = False
    with pytest.raises(NoQuorumError):
        world.client.decrypt(sealed)


def test_a_sender_frames_no_node(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    client, honest = world.client, slots.Sender.slot

    def spoiling(*seats: int) -> bytes:
        with monkeypatch.context() as patch:
            patch.setattr(
                slots.Sender, "slot", lambda s, j: flip(honest(s, j), 7) if j in seats else honest(s, j)
            )
            return client.encrypt("demo", SECRET)

    one, three = spoiling(4), spoiling(0, 2, 4)
    (text, error), report = client.decrypt_batch([one, three])
    assert text == SECRET and "badly made" in str(error) and report.liars == []


def test_a_broken_inner_seal_costs_one_answer(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    world.fake.record("plain", "decrypt")
    sealed, honest = world.client.encrypt("plain", SECRET), world.link.inner_seal
    monkeypatch.setattr(
        world.link, "inner_seal", lambda n, p: flip(honest(n, p), 9) if n.index == 1 else honest(n, p)
    )
    texts, report = world.client.decrypt_batch([sealed])
    assert (texts, report.nodes) == ([SECRET], [2, 3, 4])


def test_without_ml_kem_no_hybrid_key_is_asked(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(MLKEM768PrivateKey, "generate", Mock(side_effect=UnsupportedAlgorithm("no ML-KEM")))
    world.fake.record("plain", "decrypt")
    client = Client(Home(world.fake.home), links=[Link(world.fake)])
    assert client.decrypt(client.encrypt("plain", SECRET)) == SECRET
    with pytest.raises(InvalidError, match="has no ML-KEM"):
        client.decrypt(client.encrypt("demo", SECRET))


# --- records -----------------------------------------------------------------------------------

STRANGER = Identity(bytes(32)).public


def seated(committee: Committee, *holders: Any) -> Committee:
    return replace(committee, seating=Seating(tuple(sorted(holders))))


def test_a_seating_gives_each_member_one_seat(world: World) -> None:
    committee = world.fake.seated
    first, *rest = holders = committee.seating.holders
    former = seated(committee, *holders, ((9, STRANGER), 0))
    assert Committee.read(Reader(former.to_bytes())) == former
    for wrong, why in (
        (seated(committee, *rest), "for itself"),
        (seated(committee, (first[0], 0), *rest), "for itself"),
        (seated(committee, *holders, ((9, STRANGER), 5)), "for itself"),
        (seated(committee, *holders, ((1, STRANGER), 0)), "second seat"),
        (seated(committee, *holders, ((9, first[0][1]), 0)), "second seat"),
        (replace(committee, seating=Seating(holders[::-1])), "ascending"),
        (replace(committee, threshold=5), "more nodes than its threshold"),
    ):
        with pytest.raises(CodecError, match=why):
            Committee.read(Reader(wrong.to_bytes()))


def test_orders_and_values_that_break_a_rule_are_refused(world: World) -> None:
    fake, values = world.fake, world.fake.layer.public("decrypt")
    for purpose, changes, why in (
        ("derive", {}, "wraps or decrypts"),
        ("wrap", {"rights": 1}, "cannot be exported"),
        ("wrap", {"rights": 1, "times": 2, "version": 2}, "cannot be exported"),
        ("wrap", {"secret": 1, "public_key": B.encode(), "dealer": STRANGER}, "cannot be imported"),
        ("wrap", {"values": values}, "bytes follow"),
        ("decrypt", {"values": values[:-1]}, "ends too early"),
        ("decrypt", {"values": values[:320] + b"\xff\xff" + values[322:]}, "FIPS 203"),
    ):
        with pytest.raises(CertificateError, match=why):
            Key(fake.cluster(), fake.hybrid("x", purpose, **changes), None)


def test_a_later_epoch_keeps_seats_and_public_values(world: World) -> None:
    fake, sealed = world.fake, world.client.encrypt("demo", SECRET)
    holders = fake.seated.seating.holders
    swapped = seated(fake.seated, *((member, 4 - seat) for member, seat in holders))
    for wrong, why in (
        (fake.move("demo", "decrypt", keep=False), "of another key"),
        (
            fake.hybrid("demo", "decrypt", moves=True, values=Layer.draw(3, 5).public("decrypt")),
            "of another key",
        ),
        (fake.hybrid("demo", "decrypt", moves=True, committee=swapped), "does not keep the seats"),
    ):
        with pytest.raises(CertificateError, match=why):
            Key(fake.cluster(), fake.records["demo"], wrong)
    assert not replace(fake.seated, threshold=4).continues(fake.seated)
    fake.hybrid("demo", "decrypt", moves=True, committee=seated(fake.seated, *holders, ((9, STRANGER), 0)))
    assert world.client.decrypt(sealed) == SECRET and world.client.key("demo").epoch.number == 2000


def test_a_pin_keeps_the_keys_of_the_seats(world: World) -> None:
    fake = world.fake
    world.client.key("demo")
    fake.hybrid("demo", "decrypt", secret=fake.secrets["demo"], values=Layer.draw(3, 5).public("decrypt"))
    with pytest.raises(VerificationError, match="than the pinned one"):
        world.client.encrypt("demo", SECRET)


def test_a_hybrid_mandate_makes_other_keys_without_the_layer(world: World) -> None:
    seats, suites = ((world.fake.seated, 4),), tuple(set(SUITE_OF.values()))
    mandate = Mandate("shop/", 1, Grantee("shop"), suites, seats, 9, None, None, False, False, False)
    for purpose, suite in SUITE_OF.items():
        terms, _ = read_create(Reader(mandate.creation("shop/a", 1, (suite, purpose), 1, 0)[1:]))
        assert terms.committee == (
            world.fake.seated if purpose in ("decrypt", "wrap") else world.fake.committee
        )
