"""Notices a silent coordinator within a second, and remembers the one that answers instead.

A call that hears nothing pings its coordinator, and soon connects to the others. If its own stays silent
while another answers, the call is *left*, and goes to the next. One that is merely slow keeps its calls.
"""

from __future__ import annotations

import contextlib
import math
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from .errors import PartyError
from .files import private_folder, replace

#: The seconds without a byte after which a call pings its coordinator.
PING_DELAY = 0.25
#: The seconds for which the answer may then take.
SILENCE = 0.5
#: The same for an order, which a second conductor would disturb if the first had only stalled.
ORDER_SILENCE = 3.0
#: The seconds for which an answer shows that a spare lives, and between probes of one.
PROBE_INTERVAL = 1.0
#: The seconds for which a silence counts, so that one operation waits only once.
SILENCE_MEMORY = 10.0
#: The seconds between a call's looks at a silence.
TICK = 0.025
#: The milliseconds for which the home's next clients begin with the coordinator that answered.
DETOUR_MILLIS = 120_000
MAX_DETOUR = 1024


class LeftError(PartyError):
    """A coordinator was silent while another answered."""

    def __init__(self, party: str):
        super().__init__(party, "unavailable: it is silent, while another coordinator answers", silent=True)


class Lookout:
    """A client's knowledge of which coordinators answer. `detour` is the file that outlasts it."""

    def __init__(self, detour: Path):
        self.contacts: list[Contact] = []
        self._detour, self._thread = detour, threading.local()

    def remembered(self) -> str | None:
        """Returns the address that has lately answered in place of a silent one."""
        with contextlib.suppress(OSError, ValueError), self._detour.open(encoding="utf-8") as file:
            address, at = file.read(MAX_DETOUR).split()
            if 0 <= time.time() * 1000 - int(at) < DETOUR_MILLIS:
                return address
        return None

    def remember(self, address: str) -> None:
        with contextlib.suppress(OSError):  # with a read-only home, each client finds the silence anew
            private_folder(self._detour.parent)
            replace(self._detour, f"{address} {int(time.time() * 1000)}\n")

    @property
    def is_patient(self) -> bool:
        return bool(getattr(self._thread, "is_patient", False))

    @contextlib.contextmanager
    def patient(self) -> Iterator[None]:
        """Leaves no call of this thread."""
        before, self._thread.is_patient = self.is_patient, True
        try:
            yield
        finally:
            self._thread.is_patient = before


class Contact:
    """The signs of life at one address. `probe` begins to connect there in the background."""

    def __init__(self, lookout: Lookout, address: str, probe: Callable[[], object]):
        self._lookout, self._address, self._probe = lookout, address, probe
        self._heard_at = self._probed_at = self._silent_at = -math.inf

    def note_bytes(self) -> None:
        self._heard_at = time.monotonic()

    def is_left(self, since: float, patience: float) -> bool:
        """Returns whether to leave a call that has waited from `since` on."""
        now = time.monotonic()
        quiet = now - max(since, self._heard_at)
        is_known = self._silent_at > max(self._heard_at, now - SILENCE_MEMORY)
        if self._lookout.is_patient or not (is_known or quiet >= 2 * PING_DELAY):
            return False
        others = (other for other in self._lookout.contacts if other is not self)
        spare = next((other for other in others if other._answers(now)), None)
        if spare is None or not (is_known or quiet >= PING_DELAY + patience):
            return False
        if not is_known:
            self._silent_at = now
            self._lookout.remember(spare._address)
        return True

    def _answers(self, now: float) -> bool:
        """Returns whether the coordinator has just been heard, and else probes it."""
        if now - self._heard_at < PROBE_INTERVAL:
            return True
        if now - self._probed_at >= PROBE_INTERVAL:
            self._probed_at = now
            self._probe()
        return False
