"""The nodes' signed word about mandates and their keys. See docs/protocol/mandates.md."""

from __future__ import annotations

import enum
import secrets
from collections import Counter
from collections.abc import Callable, Generator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import closing
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from .access import Access
from .asking import Link
from .errors import CodecError, IssuerError, PartyError
from .hashing import H32, Identity, verify
from .key_state import KeyState
from .mandates import HolderOrder, Mandate, Warrant
from .roster import Cluster
from .transport import MAX_SPARES, printable
from .v1 import board_pb2
from .wire import Reader, Signed, listed, optional, prefixed, string, u8, u16

T = TypeVar("T")

#: The wait for one node's answer, in seconds.
TIMEOUT = 5.0
MAX_POSTINGS = 16_384
MAX_REASON = 2048
MANDATES_SECTION = 4
#: The first bytes of a query's nonce. Without them, nodes list no hybrid mandates.
KNOWS_HYBRID = b"QHYB\x01"
#: The tags of calls, which their replies repeat.
LIST, FETCH, INSPECT = 1, 2, 48


class Ruling(enum.IntEnum):
    """What a node reports of a holder's order."""

    HELD = 1
    OPEN = 2
    NO_MANDATE = 3
    OUTSIDE = 4
    EXISTS = 5
    QUOTA = 6
    STALE = 7
    BEHIND = 8
    BARRED = 9
    NO_KEY = 10


@dataclass(frozen=True)
class Revision(Generic[T]):
    """A value, the order on which the next one builds, and the orders that narrow it."""

    base: bytes
    merges: tuple[bytes, ...]
    value: T


@dataclass(frozen=True)
class Facts:
    """The orders of a key at one node."""

    head: bytes
    first_number: int
    #: The newest version that the chain orders, whether or not it is born.
    ordered: int
    #: The head, if it is a holder's order.
    creation: Signed | None
    state: Revision[KeyState]
    access: Revision[Access]

    @classmethod
    def read(cls, r: Reader) -> Facts:
        def revision(read: Callable[[Reader], T]) -> Revision[T]:
            return Revision(r.hash32(), tuple(r.many(2, "narrowing orders", Reader.hash32)), read(r))

        chain = r.hash32(), r.u64("first epoch number"), r.key_version(), r.option("creation", Signed.read)
        return cls(*chain, revision(KeyState.read), revision(Access.read))


@dataclass(frozen=True)
class NodeReport:
    """A node's ruling on an order with its reason, and the facts of the key."""

    verdict: tuple[Ruling, str] | None
    facts: Facts | None

    @classmethod
    def read(cls, r: Reader) -> NodeReport:
        def verdict(r: Reader) -> tuple[Ruling, str]:
            ruling = Ruling[r.word({ruling.value: ruling.name for ruling in Ruling}, "ruling")]
            return ruling, printable(r.text(MAX_REASON, "reason"), MAX_REASON)

        return cls(r.option("verdict", verdict), r.option("facts", Facts.read))


@dataclass(frozen=True)
class Listing:
    """The mandates in force at a node: the hash of each posting, with the hash of the node's copy."""

    in_force: dict[bytes, bytes]

    @classmethod
    def read(cls, r: Reader) -> Listing:
        def entry(r: Reader) -> tuple[bytes, bytes]:
            posting, copy, _ = r.hash32(), r.hash32(), r.u64("arrival")
            r.option("confirmation", lambda r: r.u64("time"))
            return posting, copy

        r.take(32 + 8, "roster and time")
        copies, annex = dict(r.many(MAX_POSTINGS, "postings", entry)), Reader(r.blob(1 << 20, "annex"))
        annex.kind("QMIF")
        used = annex.many(MAX_POSTINGS, "mandates in force", lambda r: (r.hash32(), r.u32("keys")))
        annex.finish()
        return cls({posting: copies[posting] for posting, _ in used if posting in copies})


@dataclass
class Replies(Generic[T]):
    """Verified replies by node, and an unsigned reason for a missing one."""

    by: dict[int, T] = field(default_factory=dict)
    fault: PartyError | None = None


def holders(reports: Replies[NodeReport]) -> set[int]:
    """Returns the nodes that hold the order of the question."""
    return {node for node, r in reports.by.items() if r.verdict and r.verdict[0] is Ruling.HELD}


class Board:
    """Calls nodes through coordinators, and keeps only what the nodes have signed over a fresh nonce."""

    def __init__(
        self, identity: Identity, cluster: Callable[[], Cluster], statements: Callable[[], list[bytes]]
    ):
        self.identity, self.cluster, self.statements = identity, cluster, statements

    def inspect(
        self, links: Sequence[Link], name: str, order: HolderOrder | None = None
    ) -> Replies[NodeReport]:
        """Asks every node about a key and an order."""
        return self._gather(links, self._inspection(name, order), "QMRE", NodeReport.read)

    def confirm(self, link: Link, order: HolderOrder) -> None:
        """Refuses a holder's order unless `t` nodes sign that they hold it."""
        name = order.action.name
        needed = order.warrant.mandate.seat(name)[0].threshold

        def is_enough(reports: Replies[NodeReport]) -> bool:
            return len(holders(reports)) >= needed

        if not is_enough(
            self._gather([link], self._inspection(name, order), "QMRE", NodeReport.read, is_enough)
        ):
            # The order may be on its way to the nodes, so nobody is blamed.
            text = f"fewer than {needed} nodes confirm the order {order.hash.hex()[:8]} about key {name}"
            raise PartyError(link.party, text)

    def warrants(self, links: Sequence[Link]) -> list[Warrant]:
        """Returns this client's mandates that most nodes state to be in force."""
        roster = self.cluster().roster
        if roster.is_operator(self.identity.public):
            return []  # an operator sees all mandates, and holds none
        listings = self._gather(links, _call(LIST, self._query()), "QBLI", Listing.read)
        if not listings.by and listings.fault is not None:
            raise listings.fault
        if 2 * len(listings.by) <= len(roster.nodes):
            raise _too_few()
        named = Counter(posting for listing in listings.by.values() for posting in listing.in_force)
        current = [posting for posting, count in named.items() if 2 * count > len(listings.by)]
        return [self._warrant(links, posting, listings.by) for posting in current]

    def _warrant(self, links: Sequence[Link], posting: bytes, listings: dict[int, Listing]) -> Warrant:
        """Fetches copies of a mandate until one has a quorum's signatures, or most lack them."""
        cluster, call = self.cluster(), _call(FETCH, self._query(), listed([posting]))
        copies = {node: own.in_force[posting] for node, own in listings.items() if posting in own.in_force}
        fetched = set()
        for link in links:
            for node, copy in copies.items():
                try:
                    signed = _read_copy(_relay(link, node, call), posting, copy)
                    warrant = Warrant(signed, Mandate.from_posting(signed.body), self.identity.public)
                except (CodecError, PartyError):
                    continue
                fetched.add(node)
                if warrant.is_given_by(cluster.roster, cluster.fingerprint) or 2 * len(fetched) > len(
                    listings
                ):
                    return warrant
        raise _too_few()

    def _query(self) -> bytes:
        key, viewer = self.identity.public, None
        if not self.cluster().roster.is_operator(key):
            viewer = key + listed([statement[6:] for statement in self.statements()])
        nonce = KNOWS_HYBRID + secrets.token_bytes(32 - len(KNOWS_HYBRID))
        return nonce + u8(MANDATES_SECTION) + u8(0) + optional(viewer, bytes)

    def _inspection(self, name: str, order: HolderOrder | None) -> bytes:
        return _call(INSPECT, self._query(), string(name), optional(order, lambda o: o.signed.to_bytes()))

    def _gather(
        self,
        links: Sequence[Link],
        call: bytes,
        kind: str,
        read: Callable[[Reader], T],
        is_enough: Callable[[Replies[T]], bool] = lambda _: False,
    ) -> Replies[T]:
        """Asks all nodes, and the next coordinator for those that are missing."""
        cluster, replies = self.cluster(), Replies[T]()
        for link in links:
            missing = [node.index for node in cluster.roster.nodes if node.index not in replies.by]
            if not missing:
                break
            replies.fault = None
            with closing(_relay_all(link, missing, call)) as relayed:
                for reply in relayed:
                    try:
                        node, body = read_attested(cluster, call, reply(), kind, read)
                        replies.by[node] = body
                    except CodecError as error:
                        replies.fault = PartyError(link.party, f"relays a bad reply of a node: {error}")
                    except IssuerError:
                        raise
                    except PartyError as error:
                        replies.fault = error
                    if is_enough(replies):
                        return replies
        return replies


def read_attested(
    cluster: Cluster, call: bytes, reply: bytes, kind: str, read: Callable[[Reader], T]
) -> tuple[int, T]:
    """Parses a listing or a report, and verifies that a node of the newest roster signed it for the call."""
    r, tag = Reader(reply), call[6]
    r.kind("QBRE")
    r.word({tag: kind}, "reply")
    start = r.used
    body, index = read(r), r.index()
    question = b"QBQU" + u16(1) + call[7:] if tag == LIST else call
    message = kind.encode() + u16(1) + r.since(start) + prefixed(question)
    signature, node = r.take(64, "signature"), cluster.roster.node(index)
    r.finish()
    if node is None or not verify(node.identity, "sig/attestation.", cluster.fingerprint, message, signature):
        raise CodecError("it is not signed for this call")
    return index, body


def _read_copy(reply: bytes, posting: bytes, copy: bytes) -> Signed:
    """Parses a fetched posting, which must be the copy that the node has listed."""
    r = Reader(reply)
    r.kind("QBRE")
    r.word({FETCH: "postings"}, "reply")
    for signed in r.many(1, "postings", Signed.read):
        hashes = H32("board/hash.", signed.body), H32("board/hash.", b"QSPO" + u16(1) + signed.to_bytes())
        if hashes == (posting, copy):
            return signed
    raise CodecError("postings: the listed copy is missing")


def _call(tag: int, *parts: bytes) -> bytes:
    return b"QBCA" + u16(1) + u8(tag) + b"".join(parts)


def _relay(link: Link, node: int, call: bytes) -> bytes:
    request = board_pb2.BoardRequest(node=node, call=call)
    reply: bytes = link.call("Call", request, board_pb2.BoardResponse, TIMEOUT).reply
    return reply


def _relay_all(link: Link, nodes: Sequence[int], call: bytes) -> Generator[Callable[[], bytes], None, None]:
    """Calls nodes side by side. Yields, as they arrive, functions that return a reply or raise its error."""
    pool = ThreadPoolExecutor(MAX_SPARES)
    try:
        for future in as_completed([pool.submit(_relay, link, node, call) for node in nodes]):
            yield future.result
    finally:
        pool.shutdown(wait=False, cancel_futures=True)


def _too_few() -> PartyError:
    return PartyError("the cluster", "too few nodes show their mandates; try again when more answer")
