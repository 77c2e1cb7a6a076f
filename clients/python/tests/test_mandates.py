"""Mandates: the vector, the effects of orders, and a coordinator that lies about nodes."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
from vectors import load, snapshot

from quorate import (
    CodecError,
    Grant,
    Grantee,
    InvalidError,
    KeyState,
    NoMandateError,
    OrderError,
    OutsideMandateError,
    PartyError,
    QuotaError,
    UnprovenError,
    VerificationError,
    errand,
)
from quorate.access import Access
from quorate.belief import Belief
from quorate.board import Board, NodeReport, Ruling, read_attested
from quorate.conditions import read_unmet
from quorate.errand import Office
from quorate.errors import UnknownKeyError
from quorate.hashing import H32, Identity
from quorate.holder import Mandated
from quorate.mandates import HolderOrder, verify_creation
from quorate.orders import Front, verify_order
from quorate.revising import Effect, effect
from quorate.roster import ZEROS, Cluster, parse_signed_roster
from quorate.seal import Seal
from quorate.states import parse_signed_order, verify_state
from quorate.wire import Reader, optional, prefixed, string, u8, u16, u64

VECTOR = load("mandate")
CLUSTER = Cluster(
    bytes.fromhex(VECTOR["fingerprint"]), [parse_signed_roster(bytes.fromhex(VECTOR["roster"]))]
)
CALL, REPLY = bytes.fromhex(VECTOR["call"]), bytes.fromhex(VECTOR["reply"])
#: The optional facts in the vector's reply, between its verdict and its node.
FACTS = REPLY[13:-66]


def identity(n: int) -> Identity:
    return Identity(bytes([n]) * 32)


def parse(name: str, group: str = "valid") -> HolderOrder:
    return HolderOrder.parse(parse_signed_order(bytes.fromhex(VECTOR[group][name]["order"])))


@pytest.mark.parametrize("name", VECTOR["valid"])
def test_valid_orders_verify_and_encode_alike(name: str) -> None:
    order = parse(name)
    order.verify(CLUSTER)
    assert order.hash.hex() == VECTOR["valid"][name]["hash"]
    signer = identity(60 if order.warrant.statement else 50)
    signed = order.warrant.sign(
        CLUSTER, signer, order.encoded_action, ZEROS, VECTOR["now"], order.front.nonce
    )
    assert signed == order.signed
    if isinstance(order.action, KeyState | Access):
        assert order.action.to_bytes() == order.encoded_action[1:]


@pytest.mark.parametrize("name", VECTOR["invalid"])
def test_invalid_orders_break_their_rule(name: str) -> None:
    rule = {
        "another signer": "has not signed",
        "one operator": "too few signers",
        "another prefix": "keys under shop/",
        "another committee": "fixes",
        "another suite": "does not list",
        "a grant to a member": "fixes",
        "a long life": "ten minutes",
        "an alias": "aliases",
        "no lineage": "lineage",
        "a new client": "creates keys",
    }[name]
    with pytest.raises(OrderError, match=rule):
        parse(name, "invalid").verify(CLUSTER)


def test_hash_of_a_name_chooses_its_seat() -> None:
    mandate = parse("create").warrant.mandate
    assert {name: mandate.seats.index(mandate.seat(name)) for name in VECTOR["seats"]} == VECTOR["seats"]


def test_order_proves_only_its_own_kind() -> None:
    create, disable = parse("create").signed, parse("disable").signed
    assert verify_creation(CLUSTER, create).terms.name == "shop/a"
    assert verify_state(CLUSTER, disable).state.disabled is None
    forged = replace(create, signers=((create.signers[0][0], disable.signers[0][1]),))
    for verify, order in ((verify_creation, disable), (verify_state, create), (verify_creation, forged)):
        with pytest.raises(OrderError):
            verify(CLUSTER, order)
    with pytest.raises(CodecError):
        verify_order(CLUSTER, create)


def test_belief_rests_on_the_mandates_signers() -> None:
    order, sealing = parse("create").signed, replace(CLUSTER.roster, version=2)
    assert Belief(CLUSTER, sealing, Seal(ZEROS))._is_signed_under(order, sealing)
    others = replace(sealing, operators=sealing.operators[1:])
    assert not Belief(CLUSTER, others, Seal(ZEROS))._is_signed_under(order, others)


def test_sealed_mandate_outlasts_its_signers() -> None:
    order = parse("create")
    roster = replace(CLUSTER.roster, version=2, operators=CLUSTER.roster.operators[1:])
    cluster: Any = SimpleNamespace(roster=roster, fingerprint=CLUSTER.fingerprint)
    seal: Any = {H32("board/hash.", order.warrant.posting.body)}
    assert Belief(cluster, roster, seal).believes(order.signed)
    assert not Belief(cluster, roster, Seal(ZEROS)).believes(order.signed)


def test_report_verifies_only_for_its_call() -> None:
    node, report = read_attested(CLUSTER, CALL, REPLY, "QMRE", NodeReport.read)
    assert (node, report.verdict) == (1, (Ruling.HELD, ""))
    assert report.facts and report.facts.creation == parse("create").signed
    assert report.facts.access.value.grants == (Grant(Grantee("shop", identity(50).public)),)
    for call, reply in ((CALL[:7] + b"\5" + CALL[8:], REPLY), (CALL, REPLY[:8] + b"\6" + REPLY[9:])):
        with pytest.raises(CodecError, match="not signed"):
            read_attested(CLUSTER, call, reply, "QMRE", NodeReport.read)


def test_grants_encode_as_the_rust_snapshot() -> None:
    data = snapshot("order-set-access")
    r = Reader(data)
    Front.read(r)
    assert r.u8("action") == 10
    start = r.used
    assert Access.read(r).to_bytes() == data[start:]


@pytest.mark.parametrize(
    "condition",
    [
        {"until": 5},
        {"operations": ("decrypt",)},
        {"required": (("app", None),)},
        {"per_minute": 1},
        {"per_day": 1},
        {"claims": (("role", ("a",)),)},
    ],
)
def test_condition_withdraws_and_its_removal_gives(condition: dict[str, Any]) -> None:
    wide, narrow = (Access("k", 1, (Grant(Grantee("g"), **more),)) for more in ({}, condition))
    assert (effect(wide, narrow), effect(narrow, wide)) == (Effect.WITHDRAWS, Effect.GIVES)


def test_effects_of_states_and_digests() -> None:
    state, both = KeyState("k"), Effect.GIVES | Effect.WITHDRAWS
    assert effect(state, replace(state, description="x")) == Effect(0)
    assert effect(replace(state, disabled=(1,)), replace(state, disabled=None)) == Effect.WITHDRAWS
    assert effect(replace(state, disabled=(1,)), state) == Effect.GIVES
    assert effect(state, replace(state, deletion=1)) == both
    assert effect(replace(state, deletion=1), state) == Effect.CANCELS
    usual, digests = (Access("k", 1, (Grant(Grantee("g"), operations=o),)) for o in (None, ("sign-digest",)))
    assert effect(usual, digests) == both


class Relay:
    """A coordinator that reports every order as done, in front of nodes with fixed rulings."""

    party = "coordinator"

    def __init__(self, rulings: dict[int, Ruling], *, signer: int | None = None, repeated: int | None = None):
        self.rulings, self.signer, self.repeated = rulings, signer, repeated

    def call(self, method: str, request: Any, answer: Any, timeout: float) -> Any:
        if method == "Submit":
            return answer(step="done")
        node = self.repeated or request.node
        if node not in self.rulings:
            raise PartyError(self.party, "the node is away")
        body = b"\1" + u8(self.rulings[node]) + string("full\x1b") + FACTS + u16(node)
        message = b"QMRE" + u16(1) + body + prefixed(request.call)
        signature = identity(self.signer or node).sign("sig/attestation.", CLUSTER.fingerprint, message)
        return answer(reply=REPLY[:7] + body + signature)


def holder(relay: Relay) -> Mandated:
    def fetch(name: str, version: int | None) -> Any:
        raise UnknownKeyError(name, version)

    board, warrants = Board(identity(50), lambda: CLUSTER, list), [parse("create").warrant]
    board.warrants = lambda _: warrants
    return Mandated(
        Office(board, lambda: [relay], lambda: VECTOR["now"], lambda: None, fetch, lambda _, k: k)
    )


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(errand, "pause", lambda _: None)


def too_few(ruling: Ruling) -> list[Relay]:
    """One node's ruling: alone, under every node's name, and repeated for every node."""
    every = dict.fromkeys(range(1, 5), ruling)
    return [Relay({1: ruling, 2: Ruling.OPEN}), Relay(every, signer=1), Relay(every, repeated=1)]


def test_state_needs_the_word_of_t_nodes() -> None:
    board, order = Board(identity(50), lambda: CLUSTER, list), parse("disable")
    board.confirm(Relay({1: Ruling.HELD, 3: Ruling.HELD}), order)
    for relay in too_few(Ruling.HELD):
        with pytest.raises(PartyError, match="fewer than 2 nodes confirm"):
            board.confirm(relay, order)


def test_coordinator_invents_no_refusal_or_success() -> None:
    with pytest.raises(QuotaError, match=r"^full$"):
        holder(Relay({1: Ruling.QUOTA, 2: Ruling.QUOTA})).create("shop/a", "decrypt")
    for relay in too_few(Ruling.QUOTA):
        with pytest.raises(VerificationError, match="does not verify"):
            holder(relay).create("shop/a", "decrypt")
    for relay in too_few(Ruling.HELD):
        with pytest.raises(PartyError):
            holder(relay).disable("shop/a")


def test_only_members_prove_a_withdrawal() -> None:
    holder(Relay({1: Ruling.HELD, 2: Ruling.HELD})).disable("shop/a")
    with pytest.raises(UnprovenError) as caught:
        holder(Relay({1: Ruling.HELD, 4: Ruling.HELD})).disable("shop/a")
    assert (caught.value.got, caught.value.needed, caught.value.missing) == (1, 2, (2, 3))
    with pytest.raises(UnprovenError, match="2 of 3"):
        holder(Relay({1: Ruling.HELD, 2: Ruling.HELD})).cancel_deletion("shop/a")


def test_bad_arguments_are_refused_before_submission() -> None:
    mandated = holder(Relay(dict.fromkeys(range(1, 5), Ruling.HELD)))
    for error, call in (
        (NoMandateError, lambda: mandated.create("shop/", "decrypt")),
        (OutsideMandateError, lambda: mandated.create("shop/a", "derive")),
        (OutsideMandateError, lambda: mandated.tag("shop/a", "quorate:canaries", "yes")),
        (InvalidError, lambda: mandated.create("shop/a", "encrypt")),
        (InvalidError, lambda: mandated.describe("shop/a", "two\nlines")),
        (InvalidError, lambda: mandated.grant("shop/a", Grant(Grantee("readers"), per_day=-1))),
        (InvalidError, lambda: mandated.grant("shop/a", Grant(Grantee("x", b"short")))),
        (InvalidError, lambda: mandated.grant("shop/a", Grant(Grantee("readers"), operations=("read",)))),
    ):
        with pytest.raises(error):
            call()


def test_new_key_needs_a_purpose_or_a_suite() -> None:
    mandated = holder(Relay({1: Ruling.QUOTA, 2: Ruling.QUOTA}))
    with pytest.raises(InvalidError, match="choose `wrap`"):
        mandated.create("shop/a")
    # The nodes' ruling shows that an order was made.
    with pytest.raises(QuotaError):
        mandated.create("shop/a", suite="tdh2-ristretto255")


@pytest.mark.parametrize("empty", [{"operations": ()}, {"claims": (("user", ()),)}])
def test_empty_lists_of_a_grant_are_refused(empty: dict[str, Any]) -> None:
    mandated = holder(Relay(dict.fromkeys(range(1, 5), Ruling.HELD)))
    with pytest.raises(InvalidError, match="must not be empty"):
        mandated.grant("shop/a", Grant(Grantee("readers"), **empty))


def test_signed_grant_keeps_its_empty_lists() -> None:
    grant = Grant(Grantee("readers"), claims=(("user", None),))
    assert grant.to_bytes() == replace(grant, operations=(), claims=(("user", ()),)).to_bytes()
    assert Grant.read(Reader(grant.to_bytes())) == grant


def freeze(until: int | None) -> bytes:
    return u8(40) + string("the key") + string("alice") + string("theft\x1b\n") + optional(until, u64)


@pytest.mark.parametrize(
    ("detail", "text"),
    [
        (freeze(None), "the key is frozen by alice until it is lifted: theft"),
        (freeze(VECTOR["now"]), "the key is frozen by alice until 2027-01-15 08:00:00 UTC: theft"),
        (freeze((1 << 64) - 1), "the key is frozen by alice until 9999-12-31 23:59:59 UTC: theft"),
        (u8(44) + u8(5), "an approver has rejected this use"),
        (u8(44) + u8(8), "None"),
    ],
)
def test_refusals_name_freezes_and_approvals(detail: bytes, text: str) -> None:
    body, node = u16(1) + ZEROS + detail, identity(1)
    data = b"QRFD" + u16(1) + body + node.sign("sig/refusal-detail.", ZEROS, body)
    assert str(read_unmet(data, ZEROS, node.public, 1, ZEROS)) == text
