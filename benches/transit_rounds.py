"""Measures loads in turn, so that a drift of the machine affects all alike, and prints the figures."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from statistics import median
from typing import NamedTuple

from transit_loads import Load
from transit_sides import Side, megabytes

# Seconds in which the servers end the calls that `wrk` has dropped.
PAUSE = 0.1


class Sample(NamedTuple):
    # Items a second.
    rate: float
    # Microseconds of processor time for an item, by role.
    costs: dict[str, float]


def measure(load: Load, seconds: int) -> Sample:
    before = load.side.processor_seconds()
    done = load.run(seconds)
    after = load.side.processor_seconds()
    time.sleep(PAUSE)
    costs = {role: 1e6 * (after[role] - before[role]) / done.items for role in after}
    return Sample(done.items / done.seconds, costs)


def alternate(loads: Mapping[str, Load], seconds: int, rounds: int) -> dict[str, list[Sample]]:
    """Warms each load up, measures it once in each round, and prints its medians."""
    names = list(loads)
    samples: dict[str, list[Sample]] = {name: [] for name in names}
    for load in loads.values():
        measure(load, 1)
    for turn in range(rounds):
        first = turn % len(names)
        for name in names[first:] + names[:first]:
            samples[name].append(measure(loads[name], seconds))
    for name in names:
        print_medians(name, samples[name])
    return samples


def print_medians(name: str, samples: Sequence[Sample]) -> None:
    rate, total = median(s.rate for s in samples), median(sum(s.costs.values()) for s in samples)
    parts = [f"{role} {median(s.costs[role] for s in samples):.0f}" for role in samples[0].costs]
    detail = f" ({', '.join(parts)})" if len(parts) > 1 else ""
    print(f"  {name:26}{rate:9.1f} a second, {total:6.0f} µs of processor time each{detail}", flush=True)


def print_ratio(what: str, ours: Sequence[Sample], theirs: Sequence[Sample]) -> None:
    """Prints the median and the range of the rounds' ratios."""
    ratios = [our.rate / their.rate for our, their in zip(ours, theirs, strict=True)]
    print(f"  {what:26}{median(ratios):9.3f} ({min(ratios):.3f} to {max(ratios):.3f})", flush=True)


def memory(side: Side) -> str:
    sizes = {role: " ".join(str(megabytes(s)) for s in servers) for role, servers in side.servers.items()}
    return ", ".join(f"{role} {size} MB" for role, size in sizes.items())
