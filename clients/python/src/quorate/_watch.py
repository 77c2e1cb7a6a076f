"""The pure engine's knowledge about the retired versions of keys. It is a copy of the SDK's rule.

There is no background task, so a handle asks the cluster itself once the knowledge is overdue.
"""

from __future__ import annotations

import contextlib
import copy
import math
import threading
import time
from collections.abc import Callable, Sequence
from weakref import WeakValueDictionary

from . import _deletion
from ._guard import Guard, Moment, Use
from ._retirement import Versions
from ._versions import retired
from .certificate import Key
from .errors import HomeError, PartyError, QuorateError, VoidVersionError
from .home import Home
from .key_state import KeyState
from .orders import Front
from .wire import Reader

#: The age, in seconds, at which the home's record of an unchanged state is written again.
STORING = 6 * 3600.0
#: The age from which a handle asks before it is used.
OVERDUE = 12 * 3600.0
#: The age at which handles refuse. It is well below the seven days' notice of a deletion.
LIFETIME = 3 * 86_400.0
#: The pause after a question that has failed, so that few calls wait in an outage.
RETRY = 60.0
#: The limit for remembered names, beside those that have handles.
MAX_NAMES = 16_384


class Watch:
    """What a client knows about one key. All its handles share it."""

    def __init__(self, name: str, home: Home, clock: Callable[[], float]):
        self._home, self._clock, self._lock = home, clock, threading.Lock()
        self.state = KeyState(name)
        self._confirmed: Moment | None = None
        # Without the file the knowledge is only older.
        with contextlib.suppress(HomeError):
            if (pin := home.confirmation_pin(name)) is not None and pin[0].name == name:
                self.state, self._confirmed = pin[0], Moment(pin[1] / 1000, clock())
        self._stored = (self.state, self._confirmed)
        self._learned = -math.inf
        self._failed: Moment | None = None
        #: What each node has signed to have destroyed, and the size of the roster.
        self._destroyed: Sequence[Versions] = ()
        self._nodes = 0
        #: The error for which a cluster that answers has not shown the state.
        self._obstacle: QuorateError | None = None
        #: The last answer's failure to verify, which ends verification. Encryption takes it for an outage.
        self.lie: QuorateError | None = None
        #: The public keys of the versions that a seal has voided.
        self.void: set[bytes] = set()

    def is_rollback(self, shown: KeyState, asked: float, pinned: KeyState | None) -> bool:
        """Returns whether an answer to a question from the time `asked` ranks below what was known by then.

        The state `pinned` does not count: its order has guarded it.
        """
        with self._lock:
            seen, confirmed = [self.state] if self._learned <= asked else [], self._confirmed
        # Another process may have learned more.
        with contextlib.suppress(HomeError):
            pin = self._home.confirmation_pin(shown.name)
            if pin and pin[0].name == shown.name and (confirmed is None or confirmed.wall < pin[1] / 1000):
                seen.append(pin[0])
        return any(shown.rank < state.rank and state != pinned for state in seen)

    def learn(self, key: Key, state: KeyState, asked: float, *, is_confirmed: bool) -> None:
        """Takes a state that the cluster has shown in answer to a question from the time `asked`.

        Unless `t` members have signed it, the caller first rules out a rollback.
        """
        with self._lock:
            # Operators can void a revision, so a lower one may be the truth, unless its answer was overtaken.
            if state.rank < self.state.rank and self._learned > asked:
                return
            self.state, self._learned, self._obstacle = state.public_part(), time.monotonic(), None
            self.lie = None
            if not is_confirmed:
                self._failed = self._now()
                return
            now, (stored, at) = self._clock(), self._stored
            self._confirmed = Moment(now, now)
            if stored == self.state and (at or _ordered(key, now)).age(now) < STORING:
                return
            self._stored = self.state, self._confirmed
            with contextlib.suppress(HomeError):
                self._home.put_confirmation_pin(self.state, int(now * 1000))

    def recall(self, state: KeyState) -> None:
        """Takes a state of unknown age, unless a later one is known."""
        with self._lock:
            if self.state.rank < state.rank:
                self.state = state.public_part()

    def note_destruction(self, destroyed: Sequence[Versions], nodes: int) -> None:
        self._destroyed, self._nodes = destroyed, nodes

    def note_failure(self, obstacle: QuorateError | None) -> None:
        """Notes a question that has failed. An outage is no obstacle, and only lets the knowledge age."""
        self._failed, self._obstacle = self._now(), obstacle or self._obstacle

    def refusal(self, version: int) -> QuorateError | None:
        """Returns the reason not to encrypt under a version that is known to be retired."""
        if not self.state.is_retired(version):
            return None
        receipts = sum(versions is None or version in versions for versions in self._destroyed)
        now = int(self._clock() * 1000)
        return _deletion.refusal(self.state, version, now=now, receipts=receipts, nodes=self._nodes)

    def is_overdue(self, ordered: Moment) -> bool:
        age = self._age(ordered)
        has_rested = self._failed is None or self._failed.age(self._clock()) >= RETRY
        # A call that would fail anyway loses nothing by waiting.
        has_failed = self._obstacle is not None or self.lie is not None
        return age >= LIFETIME or (has_rested and (has_failed or age >= OVERDUE))

    def check_knowledge(self, key: Key, ordered: Moment) -> None:
        if key.public_key in self.void:
            raise VoidVersionError(key.name, key.version)
        if self._obstacle is not None:
            raise copy.copy(self._obstacle)  # each call gets its own traceback
        if self._age(ordered) >= LIFETIME:
            raise PartyError(
                "the cluster",
                f"has not confirmed within three days that key {key.name} is still enabled; check the "
                "connection and this machine's clock, or use the exported public key offline",
            )

    def _now(self) -> Moment:
        now = self._clock()
        return Moment(now, now)

    def _age(self, ordered: Moment) -> float:
        now = self._clock()
        return min(moment.age(now) for moment in (ordered, self._confirmed or ordered))


class Watches:
    """The watches of a client."""

    def __init__(self, home: Home, clock: Callable[[], float]):
        self._home, self._clock, self._lock = home, clock, threading.Lock()
        self._all: WeakValueDictionary[str, Watch] = WeakValueDictionary()
        self._recent: dict[str, Watch] = {}

    def get(self, name: str) -> Watch:
        with self._lock:
            watch = self._all.get(name) or Watch(name, self._home, self._clock)
            if len(self._recent) >= MAX_NAMES:
                self._recent.clear()
            self._all[name] = self._recent[name] = watch
            return watch

    def handle(self, key: Key, renew: Callable[[Key], None]) -> Key:
        """Makes a record a handle that follows its key's state."""
        return key._guarded(_Guard(key, _ordered(key, self._clock()), self.get(key.name), renew))


class _Guard(Guard):
    def __init__(self, key: Key, ordered: Moment, watch: Watch, renew: Callable[[Key], None]):
        self._key, self._ordered, self._watch, self._renew = key, ordered, watch, renew

    def check(self, use: Use) -> None:
        key, watch = self._key, self._watch
        if watch.is_overdue(self._ordered):
            self._renew(key)
        if use == "verify" and watch.state.is_retired(key.version):
            raise retired(key)
        if use == "verify" and watch.lie is not None:
            raise copy.copy(watch.lie)
        if use == "encrypt" and (refusal := watch.refusal(key.version)) is not None:
            raise refusal
        watch.check_knowledge(key, self._ordered)


def _ordered(key: Key, now: float) -> Moment:
    """A version was not retired when it was ordered, so that counts as its first confirmation."""
    return Moment(Front.read(Reader(key.birth.order.body)).issued_at / 1000, now)
