"""The table of figures and their limits."""

import statistics
from collections.abc import Callable
from functools import partial

from waiting import Action, timed


class Report:
    def __init__(self, trip: float) -> None:
        self._trip = trip
        self.missed = 0

    def row(
        self, what: str, value: float, unit: str, limit: float, note: str = "", held: bool | None = None
    ) -> None:
        held = value <= limit if held is None else held
        self.missed += not held
        verdict = "ok" if held else "MISSED"
        print(f"{what:44}{value:9.2f} {unit:7} limit {limit:<6g}{verdict:7}{note}\n", end="", flush=True)

    def trips(
        self,
        what: str,
        action: Callable[[int], object],
        count: int,
        limit: float,
        pick: Callable[[list[float]], float] = min,
    ) -> None:
        """Runs `action(0)`, `action(1)` and so on, and prints in trips the time that `pick` chooses."""
        times = []
        for turn in range(count):
            took, failure = timed(partial(action, turn))
            if failure:
                return self.row(what, took / self._trip, "trips", limit, f"FAILS {failure}", held=False)
            times.append(took)
        shown = {"first": times[0], "least": min(times), "median": statistics.median(times)}
        note = ", ".join(f"{name} {seconds * 1000:.0f}" for name, seconds in shown.items())
        self.row(what, pick(times) / self._trip, "trips", limit, f"ms: {note}, most {max(times) * 1000:.0f}")

    def seconds(self, what: str, action: Action, limit: float, count: int = 1, excused: bool = False) -> None:
        """Prints the longest of `count` runs. One that is `excused` may be slow or fail."""
        runs = [timed(action) for _ in range(count)]
        longest, failures = max(took for took, _ in runs), [failure for _, failure in runs if failure]
        note = f"FAILS {len(failures)} of {count}: {failures[0]}" if failures else ""
        self.row(what, longest, "s", limit, note, held=excused or (not failures and longest <= limit))


def each_turn(action: Action) -> Callable[[int], object]:
    return lambda _: action()
