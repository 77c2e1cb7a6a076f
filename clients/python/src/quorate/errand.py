"""The signing and submission of a holder's orders, and the nodes' word about what became of them."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import TypeVar

from .asking import Link
from .board import Board, Facts, NodeReport, Replies, Ruling
from .certificate import Key
from .errors import (
    BarredError,
    InvalidError,
    NoMandatedKeyError,
    NoMandateError,
    OrderError,
    OutsideMandateError,
    PartyError,
    QuorateError,
    QuotaError,
    heaviest,
)
from .mandates import HolderOrder, Warrant
from .memberships import Membership
from .transport import printable
from .v1 import order_pb2
from .wire import check_key_name, u16

T = TypeVar("T")

#: The most orders that one call signs, and the most times that it asks nodes which disagree.
ATTEMPTS = 6
#: The limit for an order with its ceremony, in seconds.
CEREMONY_TIMEOUT = 120.0
#: The first pause before another attempt, in milliseconds. It doubles.
PAUSE = 40


@dataclass
class Office:
    """The parts of a client that a holder uses, and the mandates that it held when it last asked."""

    board: Board
    links: Callable[[], list[Link]]
    now: Callable[[], int]
    refresh_roster: Callable[[], None]
    #: Fetches a version, or the newest, past the coordinator's cache.
    fetch: Callable[[str, int | None], Key]
    pin: Callable[[Link, Key], Key]
    warrants: list[Warrant] = field(default_factory=list)

    def learn(self) -> None:
        self.refresh_roster()
        self.warrants = self.board.warrants(self.links())

    def warrant(self, name: str) -> Warrant:
        """Returns the known mandate over a name, with this client's statement if the holder is a group."""
        warrant = next((w for w in self.warrants if w.mandate.covers(name)), None)
        if warrant is None:
            raise NoMandateError(name)
        holder = warrant.mandate.holder
        statements = map(Membership.from_bytes, self.board.statements() if holder.client is None else ())
        return replace(
            warrant, statement=next((s.data[6:] for s in statements if s.group == holder.name), None)
        )


class Errand:
    """One attempt of a call on one key, under the mandate over its name."""

    def __init__(self, office: Office, name: str):
        self.office, self.name = office, check_key_name(name)
        if not any(warrant.mandate.covers(name) for warrant in office.warrants):
            office.learn()
        self.warrant, self.cluster = office.warrant(name), office.board.cluster()
        self.committee = self.warrant.mandate.seat(name)[0]

    def has_changed(self) -> bool:
        """Fetches roster and mandate again. Returns whether either has changed."""
        self.office.learn()
        is_same_roster = self.office.board.cluster().roster_hash == self.cluster.roster_hash
        return self.office.warrant(self.name) != self.warrant or not is_same_roster

    def sign(self, action: bytes, predecessor: bytes, now: int, nonce: bytes) -> HolderOrder | None:
        """Signs an order. Returns `None` if the mandate did not allow it, and has changed since."""
        signed = self.warrant.sign(self.cluster, self.office.board.identity, action, predecessor, now, nonce)
        try:
            order = HolderOrder.parse(signed)
            order.verify(self.cluster)
        except OrderError as error:
            if self.has_changed():
                return None
            raise OutsideMandateError(str(error).removeprefix("the order breaks a rule: ")) from None
        return order

    def submit(self, order: HolderOrder) -> tuple[Link, bytes]:
        """Submits an order at the first coordinator in reach. Returns it, and its unverified record."""
        request = order_pb2.SubmitOrderRequest(order=b"QSOR" + u16(1) + order.signed.to_bytes())
        failures = []
        for link in self.office.links():
            try:
                last = link.call("Submit", request, order_pb2.OrderProgress, CEREMONY_TIMEOUT)
            except PartyError as error:
                # The order may still be running there, so no second conductor is started.
                if error.late or not error.silent:
                    raise
                failures.append(error)
                continue
            if last.step != "done":
                text = f"the order was not carried out: {printable(last.message, 600)}"
                raise PartyError(link.party, text)._coded("rejected")
            return link, last.record
        raise heaviest(failures) if failures else InvalidError("no coordinator is known")

    def inspect(self, order: HolderOrder | None = None) -> Replies[NodeReport]:
        return self.office.board.inspect(self.office.links(), self.name, order)

    def facts(self) -> tuple[Facts, set[int]] | None:
        """Returns the key's orders as `t` nodes report them alike, and those nodes.

        Returns `None` if they know no such key of this holder.
        """
        for attempt in range(ATTEMPTS):
            reports = self.inspect()
            agreed = self._agreed((node, report.facts) for node, report in reports.by.items())
            if agreed:
                facts = max(agreed, key=_progress)
                return None if facts is None else (facts, agreed[facts])
            if len(reports.by) < self.committee.threshold:
                break
            pause(attempt)  # another order is on its way to the nodes
        text = f"fewer than {self.committee.threshold} nodes report key {self.name} alike"
        raise reports.fault or PartyError("the cluster", text)

    def own_facts(self) -> tuple[Facts, set[int]] | None:
        """Returns the facts of a key that must be the holder's; `None` if the mandate has just changed."""
        found = self.facts()
        if found is None and not self.has_changed():
            raise NoMandatedKeyError(self.name)
        return found

    def explain(self, order: HolderOrder, failure: QuorateError) -> bool:
        """Asks the nodes why an order has failed, and raises the reason that `t` of them sign.

        Returns `True` if the name or version is taken, and `False` if a new order may succeed. Without a
        signed reason it raises `failure`, the coordinator's account.
        """
        for attempt in range(ATTEMPTS):
            reports = self.inspect(order)
            agreed = self._agreed((node, report.verdict) for node, report in reports.by.items())
            verdicts = [verdict for verdict in agreed if verdict and verdict[0] is not Ruling.OPEN]
            if verdicts:
                return self._conclude(*min(verdicts), failure)
            if len(reports.by) < self.committee.threshold:
                raise reports.fault if reports.fault and reports.fault.denied else failure
            pause(attempt)  # the rival that came first may not have reached all nodes yet
        raise failure

    def _conclude(self, ruling: Ruling, reason: str, failure: QuorateError) -> bool:
        if ruling in (Ruling.EXISTS, Ruling.STALE):
            return ruling is Ruling.EXISTS
        if ruling in (Ruling.NO_MANDATE, Ruling.BEHIND) and self.has_changed():
            return False
        errors: dict[Ruling, QuorateError] = {
            Ruling.NO_MANDATE: NoMandateError(self.name),
            Ruling.BEHIND: InvalidError(reason),
            Ruling.OUTSIDE: OutsideMandateError(reason),
            Ruling.QUOTA: QuotaError(reason),
            Ruling.BARRED: BarredError(reason),
            Ruling.NO_KEY: NoMandatedKeyError(self.name),
        }
        raise errors.get(ruling, failure) from None

    def _agreed(self, values: Iterable[tuple[int, T]]) -> dict[T, set[int]]:
        """Returns the values that `t` nodes report alike, each with those nodes."""
        groups: dict[T, set[int]] = {}
        for node, value in values:
            groups.setdefault(value, set()).add(node)
        return {value: nodes for value, nodes in groups.items() if len(nodes) >= self.committee.threshold}


def _progress(facts: Facts | None) -> tuple[int, ...]:
    return (facts.first_number, facts.state.value.revision, facts.access.value.revision) if facts else ()


def pause(attempt: int) -> None:
    """Waits longer after each attempt, and for a random part more, so that rivals fall out of step."""
    least = PAUSE << attempt
    time.sleep((least + secrets.randbelow(least)) / 1000)
