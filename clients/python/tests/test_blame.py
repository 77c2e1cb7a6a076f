"""Each lie in each operation at each place of the quorum, as in the Rust client's tests.

One node never ends a call that others can answer, and the coordinator is blamed only for what fewer than `t`
lying nodes cannot have done.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from fake import Answering, FakeCluster, Link, Node, sign

from quorate import (
    Client,
    NoQuorumError,
    QuorateError,
    RefusedError,
    Report,
    VerificationError,
    asking,
)
from quorate.answers import REASONS, Refusal
from quorate.blame import ITEMS, Findings
from quorate.hashing import Identity
from quorate.home import Home
from quorate.wire import Epoch, prefixed, u8, u32, u64

SECRET = b"who owns my key?"
SPOILT = "does not open"


class Scene:
    """Two of four, with ciphertexts that were made while all were honest."""

    def __init__(self, path: Path):
        self.fake = FakeCluster(path / "home", n=4, t=2)
        for name, purpose in (("demo", "decrypt"), ("ids", "derive"), ("release", "sign"), ("vault", "wrap")):
            self.fake.record(name, purpose)
        client = self.client(Link(self.fake))
        self.encrypted, self.wrapped = (client.encrypt(key, SECRET) for key in ("demo", "vault"))

    def client(self, *links: Link) -> Client:
        return Client(Home(self.fake.home), links=links, timeout=5)

    def run(self, client: Client, operation: str) -> Report:
        if operation in ("decrypt", "unwrap"):
            opened, report = client.decrypt_batch(
                [self.encrypted if operation == "decrypt" else self.wrapped]
            )
            assert opened == [SECRET]
        elif operation == "derive":
            report = client.derive_batch("ids", [SECRET], version=1)[1]
        elif operation == "sign":
            report = client.sign_batch("release", [SECRET])[1]
        else:
            report = client.encrypt_batch("vault", [SECRET])[1]
        return report


OPERATIONS = ["decrypt", "derive", "sign", "wrap", "unwrap"]


@pytest.fixture
def scene(tmp_path: Path) -> Scene:
    return Scene(tmp_path)


def junk(said: Answering) -> None:
    said.partials = [b"\xff" * 32 for _ in said.partials]


def short(said: Answering) -> None:
    said.partials.pop()


def another_epoch(said: Answering) -> None:
    said.epoch = Epoch(7, bytes(32))


def refuses(reason: int, *, late: bool = False) -> Callable[[Node], None]:
    def behave(node: Node) -> None:
        node.refuse, node.refuses_late = (reason, None), late

    return behave


def lies(how: Callable[[Answering], None]) -> Callable[[Node], None]:
    return lambda node: setattr(node, "lie", how)


#: How a node can fail a request, and whether its own words prove that it lies.
LIES: dict[str, tuple[Callable[[Node], None], bool]] = {
    "junk": (lies(junk), True),
    "a partial too few": (lies(short), True),
    "another epoch": (lies(another_epoch), False),
    "away": (lambda node: setattr(node, "up", False), False),
    **{f"refuses: {reason}": (refuses(reason), reason == 9) for reason in REASONS},
}


def honest(node: Node) -> None:
    node.refuse, node.lie, node.up, node.refuses_late, node.unmet = None, None, True, False, None


@pytest.mark.parametrize("lie", LIES)
def test_a_lying_node_ends_no_call(scene: Scene, lie: str) -> None:
    behave, proven = LIES[lie]
    for place in (1, 2):
        behave(scene.fake.nodes[place])
        for operation in OPERATIONS:
            report = scene.run(scene.client(Link(scene.fake)), operation)
            assert place not in report.nodes, operation
            assert report.liars == ([place] if proven else []), operation
        honest(scene.fake.nodes[place])


@pytest.mark.parametrize("reason", REASONS)
def test_a_refusal_after_the_draw_ends_no_call(scene: Scene, reason: int) -> None:
    refuses(reason, late=True)(scene.fake.nodes[1])
    report = scene.run(scene.client(Link(scene.fake)), "sign")
    assert (report.nodes, report.liars) == ([2, 3], [1] if reason == 9 else [])


@pytest.mark.parametrize("lie", [lie for lie in LIES if lie != "refuses: 12"])
def test_an_honest_coordinator_is_never_blamed(scene: Scene, lie: str) -> None:
    """A liar and two outages leave no quorum."""
    LIES[lie][0](scene.fake.nodes[2])
    scene.fake.nodes[3].up = scene.fake.nodes[4].up = False
    for operation in OPERATIONS:
        with pytest.raises(NoQuorumError, match=r"node-2 \(CH\)"):
            scene.run(scene.client(Link(scene.fake)), operation)


def garbles(link: Link) -> None:
    def tamper(answer: Any) -> None:
        answer.sealed = bytes(300)

    link.tamper = tamper


def relabels(link: Link) -> None:
    def tamper(answer: Any) -> None:
        answer.node = answer.node % 4 + 1

    link.tamper = tamper


def invents_nodes(link: Link) -> None:
    def tamper(answer: Any) -> None:
        answer.node += 200

    link.tamper = tamper


def changes_items(link: Link) -> None:
    def change(operation: str, request: Any) -> None:
        request.items[0] = bytes(len(request.items[0]))

    link.question = change


@pytest.mark.parametrize("cheat", [garbles, relabels, invents_nodes, changes_items])
def test_a_cheating_coordinator_is_blamed_and_replaced(scene: Scene, cheat: Callable[[Link], None]) -> None:
    for operation in OPERATIONS:
        cheater = Link(scene.fake, "mallory")
        cheat(cheater)
        assert scene.run(scene.client(cheater, Link(scene.fake, "alice")), operation).liars == []
        with pytest.raises(VerificationError, match="mallory") as caught:
            scene.run(scene.client(cheater), operation)
        assert caught.value.nodes == (), operation


def test_busy_nodes_are_asked_again_when_needed(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    pauses: list[float] = []
    monkeypatch.setattr(asking.time, "sleep", pauses.append)
    scene.fake.nodes[3].up = scene.fake.nodes[4].up = False
    for operation in OPERATIONS:
        scene.fake.nodes[2].busy = 2
        assert scene.run(scene.client(Link(scene.fake)), operation).nodes == [1, 2]
    assert len(pauses) == 2 * len(OPERATIONS)
    # Also a signer that has drawn its nonces already.
    client = scene.client(Link(scene.fake))
    client.prepare_signing("release", 1)
    scene.fake.nodes[2].busy = 1
    assert scene.run(client, "sign").nodes == [1, 2]
    # Patience has an end.
    pauses.clear()
    scene.fake.nodes[2].busy = 1000
    with pytest.raises(NoQuorumError, match="remembers too many requests"):
        scene.run(scene.client(Link(scene.fake)), "decrypt")
    assert len(pauses) == len(asking.PAUSES)


def test_refusals_of_late_requests_go_elsewhere(scene: Scene) -> None:
    slow, quick = Link(scene.fake, "slow"), Link(scene.fake, "quick")
    for node in scene.fake.nodes.values():
        refuses(6)(node)

    def in_time(operation: str, request: Any) -> None:
        for node in scene.fake.nodes.values():
            honest(node)

    quick.question = in_time
    scene.run(scene.client(slow, quick), "decrypt")
    assert quick.operations == ["decrypt"]


# --- conditions of grants ----------------------------------------------------------------------


def test_a_limit_is_a_refusal_with_a_time(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(asking.time, "sleep", lambda _: pytest.fail("nobody waits for a limit to end"))
    for node in scene.fake.nodes.values():
        refuses(12)(node)
        node.unmet = u8(3) + u8(1) + u32(0) + u64(1000 * node.index)
    for operation in OPERATIONS:
        with pytest.raises(RefusedError, match="refused: the grant's items for this minute") as caught:
            scene.run(scene.client(Link(scene.fake)), operation)
        assert caught.value.unmet is not None and caught.value.code == 12
        assert caught.value.unmet.retry_at in (2000, 3000), operation
    # Nodes count signatures, not the nonces that they draw for them.
    for node in scene.fake.nodes.values():
        node.refuses_late = True
    link = Link(scene.fake)
    with pytest.raises(RefusedError, match="refused: the grant's items for this minute"):
        scene.run(scene.client(link), "sign")
    assert len(link.operations) < 10
    scene.fake.nodes[1].refuses_late = False
    # One of them is passed over.
    for i in (2, 3, 4):
        honest(scene.fake.nodes[i])
    assert scene.run(scene.client(Link(scene.fake)), "decrypt").nodes == [2, 3]


def test_a_changed_detail_is_not_believed(scene: Scene) -> None:
    for node in scene.fake.nodes.values():
        refuses(2)(node)
        node.unmet = u8(2) + prefixed(b"app") + u8(1) + prefixed(b"hr")
    with pytest.raises(RefusedError, match=r"the encryption context to have app=hr \(node-1"):
        scene.run(scene.client(Link(scene.fake)), "decrypt")

    def change(answer: Any) -> None:
        answer.why = answer.why.replace(b"hr", b"xr")

    link = Link(scene.fake)
    link.tamper = change
    with pytest.raises(RefusedError, match="the key is not granted") as caught:
        scene.run(scene.client(link), "decrypt")
    assert caught.value.unmet is None


# --- the rule itself ---------------------------------------------------------------------------


def blamed(*, liars: set[int], suspects: dict[int, str], decided: set[int], outdated: set[int]) -> Any:
    """Of five nodes with a threshold of three: the error's kind, and the nodes that it names."""
    findings = Findings(liars=liars, outdated=outdated)
    for node in decided:
        findings.refused(Refusal(node, 2, None))
    for node, fault in suspects.items():
        findings.suspect(node, fault)
    error: QuorateError | None = findings.blame("mallory", 5, 3, str)
    if isinstance(error, VerificationError):
        return error.nodes or str(error).removeprefix("verification failed: ")
    return type(error)


CHANGED = f"mallory {ITEMS}"
NOBODY: dict[str, Any] = {"liars": set(), "suspects": {}, "decided": set(), "outdated": set()}
VERDICTS: list[tuple[dict[str, Any], Any]] = [
    ({}, type(None)),
    ({"suspects": {1: ITEMS, 2: ITEMS}}, type(None)),
    ({"suspects": {1: SPOILT}, "liars": {2}}, type(None)),
    ({"suspects": {1: ITEMS, 2: ITEMS, 4: ITEMS}}, CHANGED),
    (
        {"suspects": {1: ITEMS, 2: SPOILT, 3: SPOILT}},
        f"mallory brought what in the name of 2 {SPOILT}",
    ),
    ({"suspects": {3: ITEMS}, "liars": {1, 2}}, CHANGED),
    ({"suspects": {4: SPOILT}, "liars": {1, 2, 3}}, (1, 2, 3)),
    ({"decided": {1, 2}}, type(None)),
    ({"decided": {1, 2, 3}}, RefusedError),
    ({"decided": {1, 2}, "liars": {3}}, RefusedError),
    ({"decided": {1, 2}, "suspects": {3: ITEMS}}, type(None)),
    ({"outdated": {1, 2}}, type(None)),
    ({"outdated": {1, 2, 3}}, (1, 2, 3)),
]


@pytest.mark.parametrize(("seen", "verdict"), VERDICTS)
def test_verdicts_for_three_of_five(seen: dict[str, Any], verdict: Any) -> None:
    assert blamed(**{**NOBODY, **seen}) == verdict


def test_a_reason_of_a_newer_release_is_no_suspicion(scene: Scene) -> None:
    for node in scene.fake.nodes.values():
        refuses(999)(node)
    with pytest.raises(NoQuorumError, match="not known here; update Quorate"):
        scene.run(scene.client(Link(scene.fake)), "decrypt")


def test_a_replaced_member_is_no_suspect(scene: Scene) -> None:
    """Who has taken a member's place in the roster serves an epoch that is not known here yet."""
    fake, link = scene.fake, Link(scene.fake)
    for i in (1, 2, 3):
        fake.nodes[i].identity = Identity(secrets.token_bytes(32))
    fake.nodes[4].up = False
    body = fake.roster(2, fake.roster_hash())
    fake.chain.append(sign(body, "sig/roster.", fake.fingerprint, fake.operators[:2]))
    client = scene.client(link)
    client.refresh_roster()
    with pytest.raises(NoQuorumError, match=r"node-1 .* serves another epoch"):
        scene.run(client, "decrypt")
    assert "GetKey" in link.calls, "a newer record was asked for"
