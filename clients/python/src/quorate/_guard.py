"""What a `Key` asks before it encrypts or verifies, since no node sees either."""

from __future__ import annotations

import copy
import time
from abc import ABC, abstractmethod
from typing import Literal, Self

from .errors import PartyError, QuorateError

Use = Literal["encrypt", "verify"]
USES: tuple[Use, ...] = ("encrypt", "verify")

#: The seconds for which a handle works in a process that has no client to follow.
COPY_LIFETIME = 86_400.0


class Moment:
    """A time by both clocks.

    The monotonic one stands still while a machine is suspended, and the time of day can be set back, so the
    greater age counts. A time in the future shows a wrong clock, and counts like one in the past.
    """

    def __init__(self, wall: float, now: float):
        self.wall = wall
        self._noted = time.monotonic() - abs(now - wall)

    def age(self, now: float) -> float:
        return max(abs(now - self.wall), time.monotonic() - self._noted)


class Guard(ABC):
    """The link from one handle to its client's knowledge."""

    @abstractmethod
    def check(self, use: Use) -> None:
        """Refuses a version that is retired, or of which the client cannot tell."""

    def __deepcopy__(self, _: object) -> Self:
        return self

    def __reduce__(self) -> tuple[object, ...]:
        refusals = {}
        for use in USES:
            try:
                self.check(use)
            except QuorateError as error:
                refusals[use] = error
        return _Copied, (refusals, time.time())


class _Copied(Guard):
    """The verdicts at the time when a handle was pickled."""

    def __init__(self, refusals: dict[Use, QuorateError], at: float):
        self._refusals, self._at = refusals, Moment(at, time.time())

    def check(self, use: Use) -> None:
        if use in self._refusals:
            raise copy.copy(self._refusals[use])  # each call gets its own traceback
        if self._at.age(time.time()) >= COPY_LIFETIME:
            raise PartyError(
                "the cluster",
                "a pickled key has no client that could follow its state, and works for a day; look the key "
                "up again, or pickle `key.sender_key()` for an offline sender",
            )

    def __reduce__(self) -> tuple[object, ...]:
        return _Copied, (self._refusals, self._at.wall)
