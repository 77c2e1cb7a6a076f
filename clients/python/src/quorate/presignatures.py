"""Handles of presignatures that nodes have drawn ahead, so that an ECDSA signature takes one round.

A handle serves once. It never returns to the stock, even if its request fails.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Iterable

from .nonces import LIFE, MAX_KEYS
from .signers import Nodes
from .wire import Epoch

#: The limit for unused presignatures of one client at a node.
MAX_PRESIGNATURES = 1024
#: A key that needs presignatures again within this many seconds draws more of them.
DEMAND_WINDOW = 60.0


class Stock:
    """The unused presignatures of one key version, all of one epoch and set of signers. Thread-safe."""

    def __init__(self) -> None:
        #: The nodes to ask first.
        self.preferred: Nodes = frozenset()
        self._lock = threading.Lock()
        self._owners: tuple[Epoch, Nodes] | None = None
        self._handles: deque[tuple[float, bytes]] = deque(maxlen=MAX_PRESIGNATURES)
        self._last_draw = (0.0, 0)

    def take(self, epoch: Epoch, signers: Nodes, most: int) -> list[bytes]:
        with self._lock:
            while self._handles and time.monotonic() - self._handles[0][0] > LIFE:
                self._handles.popleft()
            if self._owners != (epoch, signers):
                return []
            return [self._handles.popleft()[1] for _ in range(min(most, len(self._handles)))]

    def put(self, epoch: Epoch, signers: Nodes, drawn: list[bytes], spent: int = 0) -> None:
        """Records a draw, and keeps all but its first `spent` handles."""
        now = time.monotonic()
        with self._lock:
            if self._owners != (epoch, signers):
                self._handles.clear()
            self._owners = (epoch, signers)
            self._handles.extend((now, handle) for handle in drawn[spent:])
            self._last_draw = (now, len(drawn))

    def to_draw(self, need: int) -> int:
        """Returns `need` at first, and more while the key keeps signing."""
        drawn_at, count = self._last_draw
        return max(need, 2 * count) if time.monotonic() - drawn_at < DEMAND_WINDOW else need

    def discard(self) -> None:
        with self._lock:
            self._handles.clear()

    def avoid(self, nodes: Iterable[int], committee: Iterable[int]) -> None:
        """Lets the next call begin with other nodes, in case this one runs out of time."""
        self.preferred = frozenset(committee).difference(nodes)


class Stocks:
    """The stocks of one client."""

    def __init__(self) -> None:
        self._stocks: dict[tuple[str, int], Stock] = {}

    def for_key(self, name: str, version: int) -> Stock:
        if len(self._stocks) >= MAX_KEYS and (name, version) not in self._stocks:
            self._stocks.clear()
        return self._stocks.setdefault((name, version), Stock())
