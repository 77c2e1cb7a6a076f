"""Payload keys of hybrid ciphertexts: docs/protocol/hybrid.md.

Behind its partials, a node answers with its seat's share of each item's second key. Nothing proves a share,
so the client looks for `t` answers that open the item.
"""

from __future__ import annotations

import hmac
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import combinations, islice

from . import tdh2
from .answers import Answer
from .asking import Asking, BadItems, Collection, Report, Settled
from .certificate import Key
from .decrypting import BADLY_MADE, Opened, Opening, Proved, Unproved, binding_of
from .errors import CiphertextError, CodecError
from .group import encode_scalar
from .seating import Seats
from .sharing import combine
from .slots import SLOT_BYTES, Sender, second_key

Answers = Mapping[int, Answer]


def decrypt(asking: Asking, seats: Seats, opening: Opening) -> tuple[Opened, Report]:
    """Asks `t` nodes. If an item stays closed, asks with proofs until that is decided."""
    label, wire = opening.label, opening.wire
    search = _Search(asking.key, seats, opening)
    answers = Collection(asking, "decrypt", label, wire, Unproved(asking, opening)).gather()
    if not search.opens(answers):
        if bad := opening.bad_items(asking.key):
            raise BadItems(bad)
        collection = Collection(asking, "decrypt", label, wire, Proved(asking, opening), prove=True)
        proved, unheard = collection.gather_until(set(answers), search.settled)
        if unheard is not None:
            raise unheard
        asking.name_turncoats(answers, proved)
        liars = {node for node, answer in proved.items() if search.convicts(answer)}
        asking.findings.liars |= liars
        answers = {node: answer for node, answer in proved.items() if node not in liars}
    return [search.result(at) for at in range(len(wire))], asking.report(answers)


@dataclass(frozen=True)
class _Found:
    """An item whose commitment has matched."""

    second: bytes = field(repr=False)
    #: An error if the sender has sealed junk.
    payload_key: bytes | CiphertextError = field(repr=False)


class _Search:
    """The items of one request, and those that are open so far."""

    def __init__(self, key: Key, seats: Seats, opening: Opening):
        self.key, self.seats, self.label, self.items = key, seats, opening.label, opening.items
        self.binding = binding_of(key)
        self.found: dict[int, _Found] = {}

    def result(self, at: int) -> bytes | CiphertextError:
        return self.found[at].payload_key if at in self.found else CiphertextError(BADLY_MADE)

    def opens(self, answers: Answers) -> bool:
        """Tries each closed item. Returns whether all are open. More than `t` answers must be proved."""
        for at in self._closed():
            if found := self._open(answers, at):
                self.found[at] = found
        return not self._closed()

    def settled(self, proved: Answers) -> Settled:
        """An item is decided once it is open, or `w` nodes agree on a second key that does not open it."""
        if self.opens(proved):
            return Settled.YES
        keys = (self._second_keys(proved, at) for at in self._closed())
        is_agreed = len(proved) >= self.seats.agreement and all(len(k) == 1 and None not in k for k in keys)
        return Settled.YES if is_agreed else Settled.NO

    def convicts(self, answer: Answer) -> bool:
        """Returns whether a share is wrong, although the sender has filled its slot correctly."""
        seat = self.key.committee.seat(answer.node)
        for at, found in self.found.items():
            item = self.items[at]
            sender = Sender(self.binding, self.seats, self.label, item.kem.raw[:32], found.second)
            is_right = hmac.compare_digest(self._share(answer, at), encode_scalar(sender.share(seat)))
            if not is_right and item.slots[seat * SLOT_BYTES :][:SLOT_BYTES] == sender.slot(seat):
                return True
        return False

    def _closed(self) -> list[int]:
        return [at for at in range(len(self.items)) if at not in self.found]

    def _open(self, answers: Answers, at: int) -> _Found | None:
        item, t = self.items[at], self.seats.t
        try:
            shared = combine({i: a.partials[at] for i, a in islice(answers.items(), t)}, t)
        except CodecError:
            return None
        for second in filter(None, self._second_keys(answers, at)):
            try:
                return _Found(
                    second, tdh2.open_shared(self.binding, self.label, item.header, item.kem, shared, second)
                )
            except tdh2.CommitmentError:
                continue
            except CiphertextError as error:
                return _Found(second, error)
        return None

    def _second_keys(self, answers: Answers, at: int) -> set[bytes | None]:
        """Returns what the groups of `t` shares give; `None` for a group with a malformed share."""
        keys: set[bytes | None] = set()
        for group in combinations(answers.values(), self.seats.t):
            try:
                keys.add(second_key({self.key.committee.seat(a.node): self._share(a, at) for a in group}))
            except CodecError:
                keys.add(None)
        return keys

    def _share(self, answer: Answer, at: int) -> bytes:
        return answer.partials[len(self.items) + at]
