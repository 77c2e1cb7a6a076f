"""The search for `t` nodes that can make an ECDSA signature together.

A failed attempt shows only that a group contains a faulty node. The search never asks such a group again,
so no liar can make it rule out a set of honest nodes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from itertools import combinations, islice

Nodes = frozenset[int]

#: The sets that one choice looks at. A large committee has too many to try all.
MAX_SETS = 5000


class Search:
    """The evidence from the failed attempts of one call."""

    def __init__(self) -> None:
        #: Groups that contain a liar: an accuser with the accused, or all signers of an attempt.
        self._disputes: list[Nodes] = []
        #: Sets that kept running out of time, which may be the network's fault.
        self._stalled: list[Nodes] = []
        self._strikes: Counter[int] = Counter()

    def choose(self, candidates: Iterable[int], t: int, preferred: Nodes) -> Nodes | None:
        """Returns the most promising `t` candidates that no evidence rules out."""
        # Each new pair costs a set-up. The index breaks ties, so that all clients share the same pairs.
        ranked = sorted(candidates, key=lambda node: (self._strikes[node], node not in preferred, node))
        excluded = self._disputes + self._stalled
        sets = map(frozenset, islice(combinations(ranked, t), MAX_SETS))
        return next((nodes for nodes in sets if not any(group <= nodes for group in excluded)), None)

    def note_dispute(self, group: Nodes) -> None:
        self._strikes.update(group)
        self._disputes.append(group)

    def note_stalled(self, signers: Nodes, awaited: Iterable[int]) -> None:
        # All signers get a strike, since a liar chooses whom it claims to wait for.
        self._strikes.update([*signers, *awaited])
        self._stalled.append(signers)

    def suspects(self, cleared: Nodes = frozenset()) -> list[int]:
        """Returns the likely liars, given that the nodes in `cleared` have signed correctly."""
        involved = {node for group in self._disputes for node in group - cleared}
        # A single liar is the simplest explanation, and it is part of every dispute.
        return sorted(involved.intersection(*self._disputes) or involved)
