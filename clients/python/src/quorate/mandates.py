"""Mandates, and the orders that their holders sign. See docs/protocol/mandates.md.

A holder's order carries its mandate, so it proves a key's birth from the fingerprint alone. Only nodes know
whether the mandate is in force, so a holder's state counts only with their word (`Board.confirm`).
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from .access import Access, Grantee
from .errors import CodecError, OrderError
from .hashing import H32, Identity, verify
from .key_state import KeyState
from .orders import MAX_GRANT_LIFE, Committee, Front, Terms, VerifiedOrder, read_create
from .roster import Cluster, Roster
from .seating import HYBRID_PURPOSES
from .wire import (
    SUITES,
    Reader,
    Signed,
    ascending,
    listed,
    optional,
    purpose_code,
    string,
    suite_code,
    u8,
    u16,
    u32,
    u64,
)

#: The longest life of a holder's order, in milliseconds.
ORDER_LIFE = 10 * 60 * 1000
MAX_SEATS = 16
MAX_QUOTA = 1_000_000
#: The bounds leave room for operators' later orders.
MAX_REVISION, MAX_FIRST_NUMBER = 1 << 48, 1 << 56
#: The first bytes of a nonce that states a lineage.
LINEAGE = b"QLIN\x01"
CREATE, SET_STATE, CREATE_WITH_RIGHTS, SET_ACCESS = 1, 5, 8, 10
QUICK_DELETION = 2


@dataclass(frozen=True)
class Mandate:
    """What a holder may do under one prefix."""

    prefix: str
    revision: int
    holder: Grantee
    suites: tuple[str, ...]
    #: The committees, each with its `q`. A name's hash chooses one.
    seats: tuple[tuple[Committee, int], ...]
    quota: int
    grant_within: str | None
    until: int | None
    danger_concentrated: bool
    acknowledge_fragile: bool
    quick_deletion: bool

    @classmethod
    def from_posting(cls, body: bytes) -> Mandate:
        r = Reader(body)
        r.kind("QPST")
        r.take(32 + 4 + 8 + 8, "fingerprint, roster version and times")
        r.word({48: "mandate"}, "kind of posting")
        mandate = cls(
            r.key_name(),
            r.u64("revision"),
            Grantee.read(r),
            tuple(r.many(len(SUITES), "suites", lambda r: r.word(SUITES, "suite"))),
            tuple(r.many(MAX_SEATS, "committees", lambda r: (Committee.read(r), r.u16("q")))),
            r.u32("quota"),
            r.option("group for grants", Reader.name),
            r.option("end of a mandate", lambda r: r.u64("time")),
            r.flag("danger_concentrated"),
            r.flag("acknowledge_fragile"),
            r.flag("quick deletion"),
        )
        r.finish()
        ascending(mandate.suites, "suites", suite_code)
        if mandate.prefix[-1] not in "/-._":
            raise CodecError("mandate: a prefix ends with / - . or _")
        if not mandate.suites or not 1 <= len(mandate.seats) <= mandate.quota <= MAX_QUOTA:
            raise CodecError(f"mandate: has a suite, a committee, and a quota of one key each to {MAX_QUOTA}")
        if any(committee.layer is not None for committee, _ in mandate.seats):
            raise CodecError("mandate: makes no RSA keys")
        return mandate

    def covers(self, name: str) -> bool:
        return name.startswith(self.prefix) and name != self.prefix

    def seat(self, name: str) -> tuple[Committee, int]:
        digest = H32("board/hash.", b"QMSE" + name.encode())
        return self.seats[int.from_bytes(digest[:2], "big") % len(self.seats)]

    def creation(self, name: str, version: int, kind: tuple[str, str], number: int, issued_at: int) -> bytes:
        """Encodes the only action by which the holder creates a version of this suite and purpose."""
        (committee, q), (suite, purpose), holder = self.seat(name), kind, self.holder
        if purpose not in HYBRID_PURPOSES:
            committee = replace(committee, seating=None)
        # A grant to a group's member would outlast its membership. The group gets an order of its own.
        own = string(holder.name) + u64(min(issued_at + MAX_GRANT_LIFE, (1 << 64) - 1))
        return (
            (u8(CREATE_WITH_RIGHTS) + u8(QUICK_DELETION) if self.quick_deletion else u8(CREATE))
            + string(name)
            + u32(version)
            + suite_code(suite)
            + purpose_code(purpose)
            + committee.to_bytes()
            + u16(q)
            + u64(number)
            + listed([] if holder.client is None else [holder.client + own])
            + u8(self.danger_concentrated)
            + u8(self.acknowledge_fragile)
        )


@dataclass(frozen=True)
class Warrant:
    """What a holder's order carries in place of operators' signatures. Nothing is verified yet."""

    posting: Signed
    mandate: Mandate
    signer: bytes
    #: An issuer's statement that puts the signer into the holder's group, without kind and version.
    statement: bytes | None = None

    @classmethod
    def read(cls, r: Reader) -> Warrant:
        posting = Signed.read(r)
        mandate = Mandate.from_posting(posting.body)
        return cls(posting, mandate, r.public_key("signer"), r.option("statement", _read_statement))

    def is_given_by(self, roster: Roster, fingerprint: bytes) -> bool:
        return roster.count_signers(self.posting, "sig/posting.", fingerprint) >= roster.quorum

    def sign(
        self, cluster: Cluster, identity: Identity, action: bytes, predecessor: bytes, now: int, nonce: bytes
    ) -> Signed:
        """Signs an order under the newest roster."""
        fingerprint = cluster.fingerprint
        front = fingerprint + u32(cluster.roster.version) + cluster.roster_hash
        front += u64(now) + u64(now + ORDER_LIFE) + nonce + predecessor
        warrant = self.posting.to_bytes() + self.signer + optional(self.statement, bytes)
        body = b"QMOR" + u16(1) + front + action + warrant
        return Signed(body, ((identity.public, identity.sign("sig/order.", fingerprint, body)),))


@dataclass(frozen=True)
class HolderOrder:
    """A parsed `QMOR`."""

    signed: Signed
    front: Front
    action: Terms | KeyState | Access
    encoded_action: bytes
    warrant: Warrant

    @classmethod
    def parse(cls, signed: Signed) -> HolderOrder:
        r = Reader(signed.body)
        front, start = Front.read(r, "QMOR"), r.used
        action, encoded = _read_action(r), r.since(start)
        order = cls(signed, front, action, encoded, Warrant.read(r))
        r.finish()
        return order

    @property
    def hash(self) -> bytes:
        return H32("order/hash.", self.front.fingerprint, self.signed.body)

    def verify(self, cluster: Cluster) -> None:
        """Verifies signatures and rules under the roster that the order names. An expired order passes."""
        roster = self.front.roster(cluster)
        if rule := self._broken_rule() or self._missing_signature(roster):
            raise OrderError(f"the order breaks a rule: {rule}")
        if isinstance(self.action, Terms):
            self.action.check(roster)
        elif isinstance(self.action, KeyState):
            self.action.check(self.front.issued_at)
        else:
            self.action.check()

    def _broken_rule(self) -> str | None:
        front, action, mandate = self.front, self.action, self.warrant.mandate
        if not mandate.covers(action.name):
            return f"the mandate is for keys under {mandate.prefix}"
        if not front.issued_at < front.expires_at <= front.issued_at + ORDER_LIFE:
            return "a holder's order lives longer than 0 and at most ten minutes"
        if mandate.until is not None and front.issued_at > mandate.until:
            return f"the mandate for {mandate.prefix} has expired"
        if isinstance(action, Terms):
            return self._broken_creation(action)
        if action.revision > MAX_REVISION:
            return f"a holder orders revisions up to {MAX_REVISION}"
        # Clients follow aliases, so only operators state them.
        if isinstance(action, KeyState) and action.aliases:
            return "only operators change the state of a key that has aliases"
        return None if front.nonce.startswith(LINEAGE) else "a holder's state or grants state their lineage"

    def _broken_creation(self, terms: Terms) -> str | None:
        mandate, kind = self.warrant.mandate, (terms.suite, terms.purpose)
        if terms.suite not in mandate.suites:
            return f"the mandate does not list the suite {terms.suite}"
        if terms.first_number > MAX_FIRST_NUMBER:
            return f"a holder uses epoch numbers up to {MAX_FIRST_NUMBER}"
        allowed = mandate.creation(terms.name, terms.version, kind, terms.first_number, self.front.issued_at)
        if self.encoded_action != allowed:
            return "the mandate fixes a new key's committee, grants and rights"
        return None

    def _missing_signature(self, roster: Roster) -> str | None:
        warrant, signed, fingerprint = self.warrant, self.signed, self.front.fingerprint
        client, prefix = warrant.mandate.holder.client, warrant.mandate.prefix
        if not (
            (client is None or (client == warrant.signer and warrant.statement is None))
            # One signature, so that the order has one encoding.
            and [key for key, _ in signed.signers] == [warrant.signer]
            and verify(warrant.signer, "sig/order.", fingerprint, signed.body, signed.signers[0][1])
        ):
            return f"the holder of the mandate for {prefix} has not signed it"
        if not warrant.is_given_by(roster, fingerprint):
            return (
                f"too few signers of the mandate for {prefix} are operators still; operators renew it: "
                f"quorate mandate renew {prefix}"
            )
        return None


def is_mandated(order: Signed) -> bool:
    return order.body.startswith(b"QMOR")


def verify_creation(cluster: Cluster, signed: Signed) -> VerifiedOrder:
    """Verifies a holder's order that creates a key version."""
    order = HolderOrder.parse(signed)
    if not isinstance(order.action, Terms):
        raise OrderError("expected an order that makes an epoch, got one about a key's state or grants")
    order.verify(cluster)
    return VerifiedOrder(order.hash, order.front.with_completion(order.action))


def _read_action(r: Reader) -> Terms | KeyState | Access:
    code = r.u8("action")
    if code == SET_STATE:
        return KeyState.read(r)
    if code == SET_ACCESS:
        return Access.read(r)
    if code == CREATE_WITH_RIGHTS:
        r.u8("rights")  # compared with the mandate's, like the rest of the action
    elif code != CREATE:
        raise OrderError(
            "the order breaks a rule: a holder creates keys, and revises their states and grants"
        )
    return read_create(r)[0]


def _read_statement(r: Reader) -> bytes:
    start = r.used
    r.name()
    r.public_key("client")
    r.name()
    r.take(8 + 8, "times")
    r.public_key("issuer")
    r.take(64, "signature")
    return r.since(start)
