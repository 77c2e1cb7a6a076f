"""One-time keys of a hybrid key: docs/protocol/hybrid.md.

Nothing proves the value of a set. So a key may seal only if `w` nodes agree on it, and it opens data only if
it fits that data's commitment or tag.
"""

from __future__ import annotations

import hmac
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import combinations

from .answers import Answer
from .asking import Asking, Report, Settled
from .errors import CodecError, VerificationError
from .group import Point
from .seating import Seats
from .sharing import combine
from .wrap import OneTimeKey
from .wrapping import Asked, Request

Answers = Mapping[int, Answer]
#: Recognizes the key of some sealed data.
Fits = Callable[[OneTimeKey], bool]


def agreed_keys(
    asking: Asking, seats: Seats, asked: Sequence[Asked], label: bytes
) -> tuple[list[OneTimeKey], Report]:
    """Fetches keys on which `w` nodes agree. Proofs are needed only if the first `w` disagree."""
    request, w = Request(asking, asked, label), seats.agreement
    fast = request.collection(prove=False, needed=w).gather()
    panel = _Panel(request, seats, fast)
    if panel.agree(fast) and (keys := panel.keys(list(fast))):
        return keys, asking.report(fast)

    def settled(answers: Answers) -> Settled:
        return Settled.YES if _Panel(request, seats, answers).group() else Settled.NO

    proved, unheard = request.collection(prove=True, needed=w).gather_until(set(fast), settled)
    asking.name_turncoats(fast, proved)
    panel = _Panel(request, seats, proved)
    group = panel.group()
    # Any `t` proved partials give the same point.
    if not group or not (keys := panel.keys(group[: seats.t])):
        nodes = panel.disputants()
        names = " and ".join(map(asking.asker.node, nodes))
        what = "disagree, so one of them lies, and too few others can decide"
        raise unheard or VerificationError(names, what, nodes=nodes)
    asking.findings.liars |= panel.dissenters(group)
    return keys, asking.report(group)


def fitting_keys(
    asking: Asking, seats: Seats, asked: Sequence[Asked], fits: Sequence[Fits], label: bytes
) -> tuple[list[OneTimeKey | None], Report]:
    """Fetches the key of each item, or `None` if the item is damaged or of another context."""
    request = Request(asking, asked, label)
    fast = request.collection(prove=False).gather()
    keys = _Panel(request, seats, fast).fitting(list(fast), fits)
    if all(keys):
        return keys, asking.report(fast)

    def settled(answers: Answers) -> Settled:
        panel = _Panel(request, seats, answers)
        if panel.group():
            return Settled.YES
        return Settled.ENOUGH if all(panel.fitting(list(answers), fits)) else Settled.NO

    proved, unheard = request.collection(prove=True).gather_until(set(fast), settled)
    asking.name_turncoats(fast, proved)
    panel = _Panel(request, seats, proved)
    # A key that merely fits names nobody: a liar may have prepared the data with its author.
    if group := panel.group():
        asking.findings.liars |= panel.dissenters(group)
    trusted = group or list(proved)
    keys = panel.fitting(trusted, fits)
    # Without agreement, data is called wrong only after every node has been heard.
    if unheard is not None and not all(keys):
        raise unheard
    return keys, asking.report(trusted)


class _Panel:
    """Compares some answers, and computes what groups of them give."""

    def __init__(self, request: Request, seats: Seats, answers: Answers):
        self.request, self.seats, self.answers = request, seats, answers
        self.count = len(request.asked)
        #: For each node and each of its sets, the values of all items.
        self.values: dict[int, dict[int, Sequence[bytes]]] = {}
        for node, answer in answers.items():
            sets = seats.sets_of(request.asking.key.committee.seat(node))
            self.values[node] = {s: answer.partials[self.count + i :: len(sets)] for i, s in enumerate(sets)}

    def agree(self, nodes: Iterable[int], items: slice = slice(None)) -> bool:
        """Returns whether all holders of each set have given the same values."""
        first: dict[int, bytes] = {}
        stated = ((s, b"".join(v[items])) for node in nodes for s, v in self.values[node].items())
        return all(hmac.compare_digest(first.setdefault(s, joined), joined) for s, joined in stated)

    def group(self) -> list[int]:
        """Returns `w` nodes whose values agree, or none."""
        return list(next(filter(self.agree, combinations(self.answers, self.seats.agreement)), ()))

    def dissenters(self, group: list[int]) -> set[int]:
        return {node for node in self.answers if not self.agree([*group, node])}

    def disputants(self) -> list[int]:
        """Returns the nodes without one of which the others would agree, or else all."""
        nodes = sorted(self.answers)
        return [node for node in nodes if self.agree(set(nodes) - {node})] or nodes

    def keys(self, nodes: list[int]) -> list[OneTimeKey] | None:
        """Returns the keys of nodes whose values agree; `None` if their partials do not."""
        base, others = nodes[: self.seats.t - 1], nodes[self.seats.t - 1 :]
        keys = []
        for at in range(self.count):
            # Partials lie on one polynomial if `t − 1` of them give the same point with each other one.
            shared, *rest = (self._shared([*base, other], at) for other in others)
            if shared is None or any(point != shared for point in rest):
                return None
            keys.append(self._key(nodes, at, shared))
        return keys

    def fitting(self, nodes: list[int], fits: Sequence[Fits]) -> list[OneTimeKey | None]:
        """Returns for each item the key of any `t` nodes that fits it. More than `t` must be proved."""

        def search(at: int) -> OneTimeKey | None:
            shared = self._shared(nodes[: self.seats.t], at)
            if shared is None:
                return None
            groups = (g for g in combinations(nodes, self.seats.t) if self.agree(g, slice(at, at + 1)))
            return next(filter(fits[at], (self._key(group, at, shared) for group in groups)), None)

        return [search(at) for at in range(self.count)]

    def _shared(self, nodes: list[int], at: int) -> Point | None:
        try:
            return combine({node: self.answers[node].partials[at] for node in nodes}, self.seats.t)
        except CodecError:
            return None

    def _key(self, nodes: Iterable[int], at: int, shared: Point) -> OneTimeKey:
        values = {s: v[at] for node in nodes for s, v in self.values[node].items()}
        asked, joined = self.request.asked[at], b"".join(values[s] for s in self.seats.sets)
        return self.request.scope.hybrid_key(asked.header, asked.nonce, shared, joined)
