"""Seals: what former operators and retired nodes sign counts only if the roster's seal has it."""

from __future__ import annotations

import secrets
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from fake import FakeCluster, Link, Node, flip, sign

from quorate import Client, CodecError, PartyError, UnknownKeyError, VerificationError
from quorate.belief import certificate_hash, lineup
from quorate.certificate import KeyRecord
from quorate.hashing import H32, Identity
from quorate.home import Home
from quorate.orders import Committee
from quorate.seal import Seal
from quorate.v1 import authority_pb2
from quorate.wire import NodeSignature, Signed, listed, u16

VOID = "rests on operators or nodes that have left the roster"


def seal_of(entries: list[bytes]) -> tuple[bytes, list[bytes]]:
    """Returns the nonce and the parts of a seal."""
    entries = sorted(entries)
    chunks = [entries[at : at + 1024] for at in range(0, len(entries), 1024)]
    pages = [b"QSPG" + u16(1) + listed(chunk) for chunk in chunks]
    headings = [chunk[0] + H32("seal/part.", page) for chunk, page in zip(chunks, pages, strict=True)]
    summary = b"QSSM" + u16(1) + listed(headings)
    return b"QSEL" + H32("seal/part.", summary)[4:], [summary, *pages]


def identity() -> Identity:
    return Identity(secrets.token_bytes(32))


class SealedCluster(FakeCluster):
    """Three of five with one operator. Keeps the keys of the first roster's signers, to forge with them."""

    def __init__(self, path: Path):
        super().__init__(path, k=1, m=1)
        self.founders, self.first_nodes = self.operators, dict(self.nodes)
        self.parts: dict[bytes, list[bytes]] = {}
        self.born = self.record("demo", "decrypt")

    def change(
        self, entries: list[bytes] | None, *, operator: bool = True, nodes: tuple[int, ...] = ()
    ) -> None:
        """Adds a roster that replaces signers, with a seal of these entries or without a seal."""
        nonce = self.cluster().rosters[0].nonce
        if entries is not None:
            nonce, parts = seal_of(entries)
            self.parts = {nonce: parts}
        signers, version = self.operators, len(self.chain) + 1
        self.operators = [identity()] if operator else signers
        self.nodes = self.nodes | {index: Node(index, identity()) for index in nodes}
        body = self.roster(version, self.roster_hash(version - 1), nonce=nonce)
        self.chain.append(sign(body, "sig/roster.", self.fingerprint, signers))

    def forge(self, members: tuple[int, ...] = (1, 2), **changes: Any) -> KeyRecord:
        """Shows a record that the first roster's operator and these of its nodes make with `t` of 2."""
        nodes = {index: self.first_nodes[index] for index in members}
        committee = Committee(tuple((index, node.identity.public) for index, node in nodes.items()), 2)
        honest = self.operators, self.nodes, self.committee, self.t
        self.operators, self.nodes, self.committee, self.t = self.founders, nodes, committee, 2
        make = self.move if "number" in changes else self.record
        record = make("demo", "decrypt", fragile=True, **changes)
        self.operators, self.nodes, self.committee, self.t = honest
        return record

    def show(self, birth: KeyRecord) -> None:
        self.records["demo"] = birth
        self.newest.pop("demo", None)

    def entry(self, order: Signed) -> bytes:
        return H32("order/hash.", self.fingerprint, order.body)


class SealLink(Link):
    fake: SealedCluster
    #: The parts of the seal that this coordinator claims not to have.
    withheld: tuple[int, ...] = ()
    #: Whether it changes the parts that it sends.
    falsifies = False

    def ReadSeal(self, request: Any) -> Any:
        if request.part in self.withheld or request.nonce not in self.fake.parts:
            raise PartyError(self.party, "not found: no such seal", not_found=True)
        part = self.fake.parts[request.nonce][request.part]
        return authority_pb2.SealResponse(part=flip(part, 20) if self.falsifies else part)


@pytest.fixture
def fake(tmp_path: Path) -> SealedCluster:
    return SealedCluster(tmp_path / "home")


@pytest.fixture
def link(fake: SealedCluster) -> SealLink:
    return SealLink(fake)


def client_of(*links: Link) -> Client:
    return Client(Home(links[0].fake.home), links=links)


def offline(fake: SealedCluster) -> Client:
    link = SealLink(fake)
    link.down = True
    return client_of(link)


def entry(record: KeyRecord) -> bytes:
    return certificate_hash(record.public)


def test_summary_and_one_page_decide_an_entry() -> None:
    entries = [H32("test.", u16(i)) for i in range(2 * 1024 + 5)]
    nonce, parts = seal_of(entries)
    for probe in [*sorted(entries)[::512], bytes(32), b"\xff" * 32, H32("test.", b"other")]:
        seal, fetched = Seal(nonce), 0
        while (part := seal.missing_for(probe)) is not None:
            assert probe not in seal
            seal.add(part, parts[part])
            fetched += 1
        assert fetched <= 2 and (probe in seal) == (probe in entries)


def test_parts_of_another_seal_are_refused() -> None:
    (nonce, parts), (_, others) = seal_of([b"a" * 32]), seal_of([b"b" * 32])
    seal = Seal(nonce)
    for part, data in ((1, parts[1]), (0, others[0])):
        with pytest.raises(CodecError, match="not the one that was signed"):
            seal.add(part, data)
    seal.add(0, parts[0])
    for part, data in ((1, others[1]), (2, parts[1])):
        with pytest.raises(CodecError, match="not the one that was signed"):
            seal.add(part, data)


def test_former_operator_and_two_nodes_make_no_version(fake: SealedCluster, link: SealLink) -> None:
    fake.change([entry(fake.born)])
    fake.forge(version=2)
    client = client_of(link)
    for use in (lambda: client.encrypt("demo", b"x"), lambda: client.key("demo", 2)):
        with pytest.raises(VerificationError, match=f"key demo version 2, which {VOID}"):
            use()
    assert Home(fake.home).newest_pin("demo") is None


def test_rosters_without_a_seal_void_nothing(fake: SealedCluster, link: SealLink) -> None:
    fake.change(None, nodes=(1, 2))
    fake.forge(version=2)
    assert client_of(link).key("demo").version == 2
    assert "ReadSeal" not in link.calls


def test_a_marked_first_nonce_is_no_seal(fake: SealedCluster, link: SealLink) -> None:
    genesis = fake.roster(1, bytes(32), nonce=b"QSEL" + secrets.token_bytes(28))
    fake.found(genesis)
    fake.record("demo", "decrypt")
    fake.change(None)
    assert client_of(link).key("demo").version == 1
    assert "ReadSeal" not in link.calls


def test_a_later_roster_keeps_the_seal(fake: SealedCluster, link: SealLink) -> None:
    fake.change([])
    # The sealing roster's operator signs under the first roster too, and then leaves without a seal.
    fake.operators, sealing = [*fake.founders, *fake.operators], fake.operators
    cosigned = fake.record("other", "decrypt", order_signers=2)
    fake.operators = sealing
    fake.change(None)
    client = client_of(link)
    assert client.key("other").birth == cosigned
    with pytest.raises(VerificationError, match=VOID):
        client.key("demo")


def test_the_newest_operators_may_sign_old_orders(fake: SealedCluster, link: SealLink) -> None:
    fake.change([])
    fake.change(None)
    fake.operators = [*fake.founders, *fake.operators]
    cosigned = fake.record("demo", "decrypt", order_signers=2)
    assert client_of(link).key("demo").birth == cosigned


def test_remaining_operators_need_no_seal(fake: SealedCluster, link: SealLink) -> None:
    fake.change([], operator=False)
    link.withheld = (0,)
    assert client_of(link).key("demo").version == 1


def test_a_sealed_key_outlasts_all_its_signers(fake: SealedCluster, link: SealLink) -> None:
    sealed = client_of(link).encrypt("demo", b"hello")
    fake.change([entry(fake.born)], nodes=(1, 2, 3, 4, 5))
    client_of(link).refresh_roster()
    assert offline(fake).key("demo").birth == fake.born
    fake.nodes = fake.first_nodes  # they answer until the shares have moved
    assert client_of(link).decrypt(sealed) == b"hello"


def test_retired_nodes_sign_nothing_under_a_sealed_order(fake: SealedCluster, link: SealLink) -> None:
    forged = fake.forge((1, 2, 3, 4), version=2)
    assert [signature.node for signature in forged.actives] == [1, 2, 3]
    fake.change([forged.public.order], nodes=(1, 2))
    # Node 3 is the only signer that remains, whatever stands under the index of node 4.
    for actives in (forged.actives, (*forged.actives, NodeSignature(4, bytes(64)))):
        fake.show(replace(forged, actives=actives))
        with pytest.raises(VerificationError, match=VOID):
            client_of(link).key("demo")
    fake.show(fake.forge((1, 3, 4), version=2))
    fake.change([fake.records["demo"].public.order])
    assert client_of(link).key("demo").version == 2


def test_former_operators_move_no_shares(fake: SealedCluster, link: SealLink) -> None:
    refreshed = fake.move("demo", "decrypt")
    fake.change([entry(fake.born)])
    assert client_of(link).key("demo").newest == refreshed, "a refresh keeps the committee"
    fake.forge(number=3000)
    with pytest.raises(VerificationError, match=VOID):
        client_of(link).key("demo")


def test_a_sealed_lineup_covers_its_refreshes(fake: SealedCluster, link: SealLink) -> None:
    moved = fake.forge(number=2000)
    fake.change([entry(fake.born), lineup(moved.public)])
    refreshed = fake.forge(number=3000)
    assert client_of(link).key("demo").newest == refreshed
    fake.change([entry(fake.born), lineup(moved.public)], nodes=(1,))
    with pytest.raises(VerificationError, match=VOID):
        client_of(link).key("demo")


def test_a_repeated_epoch_name_brings_no_committee(fake: SealedCluster, link: SealLink) -> None:
    fake.change([entry(fake.born)])
    twin = fake.forge(secret=fake.secrets["demo"], public=lambda p: replace(p, epoch=fake.born.public.epoch))
    fake.records["demo"], fake.newest["demo"] = fake.born, twin
    assert client_of(link).key("demo").public == fake.born.public


def test_a_void_version_gives_way(fake: SealedCluster, link: SealLink) -> None:
    client = client_of(link)
    client.key("demo")
    fake.forge(version=2)
    assert client.key("demo").version == 2
    fake.change([entry(fake.born)])
    fake.show(fake.born)
    client.refresh_roster()
    with pytest.raises(UnknownKeyError):
        client.key("demo", 2)
    assert client.key("demo").version == offline(fake).key("demo").version == 1
    genuine = fake.record("demo", "decrypt", version=2, roster_version=2)
    assert client.key("demo").birth == offline(fake).key("demo").birth == genuine


def test_a_void_epoch_gives_way(fake: SealedCluster, link: SealLink) -> None:
    refreshed = fake.move("demo", "decrypt")
    fake.forge(number=3000)
    assert client_of(link).key("demo").threshold == 2
    fake.change([entry(fake.born)])
    client_of(link).refresh_roster()
    assert offline(fake).key("demo").public == fake.born.public
    fake.newest["demo"] = refreshed
    assert client_of(link).key("demo").newest == offline(fake).key("demo").newest == refreshed


@pytest.mark.parametrize("withheld", [0, 1])
@pytest.mark.parametrize("shown", [1, 2])
def test_withholding_the_seal_voids_no_pin(
    fake: SealedCluster, link: SealLink, withheld: int, shown: int
) -> None:
    client_of(link).key("demo")
    second = fake.record("demo", "decrypt", version=2)
    client_of(link).key("demo")
    fake.change([bytes(32), entry(fake.born), entry(second)])
    # The new operator's key needs no seal: only the pin of version 2 stands against it.
    fake.record("demo", "decrypt", version=shown, roster_version=2)
    link.withheld = (withheld,)
    with pytest.raises(PartyError, match="no such seal"):
        client_of(link).key("demo")
    with pytest.raises(PartyError, match="unreachable"):
        offline(fake).key("demo")
    link.withheld = ()
    with pytest.raises(VerificationError, match="pinned"):
        client_of(link).key("demo")
    assert offline(fake).key("demo").birth == second


def test_withholding_the_seal_undoes_no_rotation(fake: SealedCluster, link: SealLink) -> None:
    client_of(link).key("demo")
    second = fake.forge(version=2)
    client_of(link).key("demo")
    # Version 1 has enough signers without node 1, and version 2 needs the seal.
    fake.change([entry(second)], operator=False, nodes=(1,))
    fake.show(fake.born)
    link.withheld = (0,)
    with pytest.raises(PartyError, match="no such seal"):
        client_of(link).key("demo")
    assert offline(fake).key("demo", 1).version == 1
    with pytest.raises(PartyError, match="unreachable"):
        offline(fake).key("demo")


def test_another_coordinator_supplies_the_seal(fake: SealedCluster, link: SealLink) -> None:
    fake.change([entry(fake.born)])
    link.falsifies = True
    with pytest.raises(VerificationError, match="not the one that was signed"):
        client_of(link).key("demo")
    assert client_of(link, SealLink(fake, "another")).key("demo").version == 1


def test_a_damaged_part_is_fetched_again(fake: SealedCluster, link: SealLink) -> None:
    fake.change([entry(fake.born)])
    client_of(link).key("demo")
    (page,) = fake.home.glob("pins/*-1@seal")
    page.write_text("damaged")
    with pytest.raises(PartyError, match="unreachable"):
        offline(fake).key("demo")
    assert client_of(link).key("demo").version == offline(fake).key("demo").version == 1


def test_a_large_seal_is_fetched_as_needed(fake: SealedCluster, link: SealLink) -> None:
    fake.change([entry(fake.born), *(secrets.token_bytes(32) for _ in range(12 * 1024))])
    assert client_of(link).key("demo").version == offline(fake).key("demo").version == 1
    assert link.calls.count("ReadSeal") == 2


def test_a_running_client_learns_of_an_adoption(fake: SealedCluster, link: SealLink) -> None:
    fake.change([])
    client = client_of(link)
    with pytest.raises(VerificationError, match=VOID):
        client.key("demo")
    fake.change([entry(fake.born)], operator=False)
    assert client.key("demo").version == 1


def test_former_operators_give_no_alias(fake: SealedCluster, link: SealLink) -> None:
    sealed, forged = fake.state("demo", 1, "prod"), fake.state("demo", 2, "prod", "test")
    fake.change([entry(fake.born), fake.entry(sealed)])
    link.states = [forged]
    with pytest.raises(VerificationError, match=f"a state of key demo, which {VOID}"):
        client_of(link).key("test")
    link.states = [sealed]
    assert client_of(link).key("prod").name == offline(fake).key("prod").name == "demo"


def test_a_void_alias_gives_way(fake: SealedCluster, link: SealLink) -> None:
    other = fake.record("other", "decrypt")
    link.states = [fake.state("other", 7, "prod")]
    assert client_of(link).key("prod").name == "other"
    fake.change([entry(fake.born), entry(other)])
    client_of(link).refresh_roster()
    with pytest.raises(PartyError, match="unreachable"):
        offline(fake).key("prod")
    link.states = [fake.state("demo", 1, "prod", roster_version=2)]
    assert client_of(link).key("prod").name == "demo"
    link.states = [fake.state("other", 1, roster_version=2)]
    assert client_of(link).key_state("other").revision == 1


def test_withholding_the_seal_moves_no_alias(fake: SealedCluster, link: SealLink) -> None:
    link.states = [pinned := fake.state("demo", 2, "prod")]
    client_of(link).key("prod")
    fake.change([entry(fake.born), fake.entry(pinned)])
    fake.record("other", "decrypt", roster_version=2)
    link.withheld = (0,)
    moved = fake.state("other", 1, "prod", roster_version=2)
    for link.states in ([moved], [moved, fake.state("demo", 1, roster_version=2)]):
        with pytest.raises(PartyError, match="no such seal"):
            client_of(link).key("prod")
    link.withheld = ()
    with pytest.raises(VerificationError, match="of which 2 was seen"):
        client_of(link).key("prod")


def test_an_alias_that_cannot_be_judged_is_unused(fake: SealedCluster, link: SealLink) -> None:
    fake.change(None)
    fake.record("other", "decrypt", roster_version=2)
    link.states = [fake.state("other", 1, "prod", signers=fake.founders)]
    client_of(link).key("prod")
    fake.change([], operator=False)
    link.withheld = (0,)
    client_of(link).refresh_roster()
    assert offline(fake).key("other").version == 1
    with pytest.raises(PartyError, match="unreachable"):
        offline(fake).key("prod")
