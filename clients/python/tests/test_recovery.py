"""A client follows a recovery by itself, whatever it has pinned or cached."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import h2.connection
import pytest
from fake import Node, flip, sign
from test_belief import SealedCluster, SealLink, client_of, entry, identity, offline, seal_of
from test_transport import Server, framed

from quorate import CiphertextError, Client, NoQuorumError, PartyError, UnknownKeyError
from quorate.certificate import KeyRecord
from quorate.home import Home
from quorate.orders import Committee
from quorate.transport import DangerRosterSource
from quorate.v1 import client_pb2

EPOCH, REVISION = 2 * 10**9, 2 * 10**6


@pytest.fixture
def fake(tmp_path: Path) -> SealedCluster:
    return SealedCluster(tmp_path / "home")


@pytest.fixture
def link(fake: SealedCluster) -> SealLink:
    return SealLink(fake)


def recover(fake: SealedCluster, *saved: KeyRecord) -> None:
    """Gives every party a new key under a roster that seals these births, and forgets all others."""
    nonce, parts = seal_of([bytes(32), *map(entry, saved)])
    fake.parts, fake.coordinator = {nonce: parts}, identity()
    fake.nodes = {index: Node(index, identity()) for index in fake.nodes}
    fake.committee = Committee(tuple((i, node.identity.public) for i, node in fake.nodes.items()), fake.t)
    body = fake.roster(2, fake.roster_hash(1), nonce=nonce)
    fake.chain.append(sign(body, "sig/roster.", fake.fingerprint, fake.operators))
    fake.records, fake.newest = {birth.public.key: birth for birth in saved}, {}


def move(fake: SealedCluster) -> None:
    fake.move("demo", "decrypt", number=EPOCH, roster_version=2)


def test_warm_client_follows_past_a_lost_epoch(fake: SealedCluster, link: SealLink) -> None:
    fake.move("demo", "decrypt")
    client = client_of(link)
    sealed = client.encrypt("demo", b"secret")
    assert client.decrypt(sealed) == b"secret"
    recover(fake, fake.born)
    move(fake)
    assert client.decrypt(sealed) == b"secret"
    assert offline(fake).key("demo").epoch.number == EPOCH


def test_unfinished_recovery_accuses_nobody(fake: SealedCluster, link: SealLink) -> None:
    client = client_of(link)
    sealed = client.encrypt("demo", b"secret")
    recover(fake, fake.born)
    with pytest.raises(NoQuorumError):
        client.decrypt(sealed)


def test_lost_version_gives_way(fake: SealedCluster, link: SealLink) -> None:
    secret = fake.secrets["demo"]
    fake.record("demo", "decrypt", version=2)
    client = client_of(link)
    sealed = client.encrypt("demo", b"secret")
    recover(fake, fake.born)
    assert client.key("demo").version == offline(fake).key("demo").version == 1
    fake.secrets["demo"] = secret
    move(fake)
    with pytest.raises(CiphertextError, match="the version is lost: key demo version 2"):
        client.decrypt(sealed)
    again = fake.record("demo", "decrypt", version=2, roster_version=2)
    fake.show(again)
    assert client.key("demo").birth == again


def test_lost_key_serves_no_offline_encryption(fake: SealedCluster, link: SealLink) -> None:
    client = client_of(link)
    client.key("demo")
    recover(fake)
    with pytest.raises(UnknownKeyError, match="is lost"):
        client.key("demo")
    with pytest.raises(PartyError, match="unreachable"):
        offline(fake).key("demo")


def test_lost_key_wraps_under_no_namesake(fake: SealedCluster, link: SealLink) -> None:
    fake.record("lost", "wrap")
    client = client_of(link)
    client.wrap("lost", b"secret", version=1)
    recover(fake, fake.born)
    fake.record("lost", "wrap", roster_version=2)
    with pytest.raises(UnknownKeyError, match="is lost"):
        client.wrap("lost", b"secret", version=1)
    assert client.unwrap("lost", client.wrap("lost", b"secret")) == b"secret"


def test_lost_key_releases_its_state_and_alias(fake: SealedCluster, link: SealLink) -> None:
    fake.record("lost", "decrypt")
    before = fake.state("lost", 7, "prod")
    link.states = [before]
    client = client_of(link)
    assert client.key("prod").name == "lost"
    recover(fake, fake.born)
    link.states = []
    with pytest.raises(UnknownKeyError):
        client.key("prod")
    link.states = [before, fake.state("demo", REVISION, "prod", roster_version=2)]
    assert client.key("prod").name == "demo"
    link.states = [fake.state("lost", 1, roster_version=2)]
    assert client.key_state("lost").revision == 1


def test_saved_key_gets_no_earlier_state(fake: SealedCluster, link: SealLink) -> None:
    client, first = client_of(link), fake.state("demo", 1)
    link.states = [fake.state("demo", 2)]
    assert (client.key("demo").version, client.key_state("demo").revision) == (1, 2)
    recover(fake, fake.born)
    link.states = [first]
    with pytest.raises(PartyError, match="not back yet"):
        client.key_state("demo")
    link.states = [fake.state("demo", REVISION, roster_version=2)]
    assert client.key_state("demo").revision == REVISION


class Recovered:
    """A coordinator with a new key at the address that the home names. It answers only `GetRoster`."""

    def __init__(self, fake: SealedCluster):
        recover(fake, fake.born)
        #: The stranger is asked for the rosters after the first, and the proved coordinator for all.
        self.answers = [SealLink(fake).GetRoster(client_pb2.GetRosterRequest(after=n)) for n in (1, 0)]
        self.server = Server(self._send, key=fake.coordinator)
        with (fake.home / "quorate.toml").open("a") as config:
            config.write(f'[[coordinators]]\nendpoint = "{self.server.address}"\n')

    def _send(self, http: h2.connection.H2Connection, stream: int) -> None:
        message = self.answers[self.server.requests > 1].SerializeToString()
        framed(b"\0" + len(message).to_bytes(4, "big") + message)(http, stream)


@pytest.fixture
def recovered(fake: SealedCluster) -> Iterator[Recovered]:
    recovered = Recovered(fake)
    yield recovered
    recovered.server.socket.close()


def test_stranger_supplies_the_roster(fake: SealedCluster, recovered: Recovered) -> None:
    with Client(Home(fake.home)) as client:
        client.refresh_roster()
    assert fake.cluster().roster.version == 2
    assert recovered.server.connections == 2, "one to a stranger, and one to the proved coordinator"


def test_false_chain_accuses_nobody(
    fake: SealedCluster, recovered: Recovered, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate.strangers.INTERVAL", 3600.0)
    rosters = recovered.answers[0].rosters
    rosters[0] = flip(rosters[0], len(rosters[0]) - 1)
    with Client(Home(fake.home)) as client:
        for _ in range(3):
            with pytest.raises(PartyError, match=r"the peer proves .* may need a newer roster\.json"):
                client.key("demo")
    assert fake.cluster().roster.version == 1
    assert recovered.server.requests == 1, "one search, and no other call"


def test_stranger_is_asked_for_nothing_else(fake: SealedCluster, recovered: Recovered) -> None:
    source: Any = DangerRosterSource(recovered.server.address, fake.client)
    with pytest.raises(PartyError, match="only for rosters"):
        source.call("GetKey", client_pb2.GetKeyRequest(), client_pb2.GetKeyResponse, 5)
    assert recovered.server.connections == 0


def test_revoked_client_does_not_blame_the_coordinator(
    fake: SealedCluster, link: SealLink, monkeypatch: pytest.MonkeyPatch
) -> None:
    def deny(_: Any) -> None:
        raise PartyError(link.party, "permission denied", denied=True)

    client = client_of(link)
    sealed = client.encrypt("demo", b"x")
    recover(fake, fake.born)
    move(fake)
    monkeypatch.setattr(link, "GetKey", deny)
    with pytest.raises(PartyError) as refused:
        client.decrypt(sealed)
    assert refused.value.denied
