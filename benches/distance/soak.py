"""Steady traffic while one party after the other is away."""

import itertools
import os
import threading
import time
from functools import partial
from typing import NamedTuple

from cluster import COORDINATORS, SERVERS, Absence, Cluster
from gateway import Gateway
from keys import KINDS, MANDATE, SEALINGS, make_keys, warm_up, warm_uses
from report import Report
from waiting import Action, Failed, side_by_side, timed, together, until

# The most seconds that a use may take. A creation may take longer, but not fail.
STALL = 3
CREATION = "create"


class Call(NamedTuple):
    event: int
    what: str
    took: float
    failure: Failed | None


def soak(cluster: Cluster, report: Report, seconds: int = 600) -> None:
    """Uses and creations through restarts, kills, cuts and ceremonies, for so many seconds."""
    make_keys(cluster, KINDS)
    cluster.spread()
    gateway, mandated = Gateway(cluster), Gateway(cluster, MANDATE)
    stored: list[tuple[str, str, bytes]] = []
    events: list[str] = []
    calls: list[Call] = []
    over = threading.Event()

    def store(key: str, through: Gateway = gateway) -> None:
        data = os.urandom(16)
        stored.append((key, through.encrypt(key, data), data))

    def keep_calling(what: str, use: Action) -> None:
        while not over.wait(3 if what == CREATION else 0.5):
            took, failure = timed(use)
            calls.append(Call(len(events) - 1, what, took, failure))

    traffic = {
        what: use for what, use in warm_uses(gateway).items() if what not in (*SEALINGS, "ECDSA digest")
    }
    traffic |= {f"store, {key}": partial(store, key) for key in ("wrap", "decrypt", "hybrid-wrap")}
    together(warm_up, traffic.values(), 3)
    traffic[CREATION] = lambda: store(f"k{os.urandom(6).hex()}", mandated)
    threads = [threading.Thread(target=keep_calling, args=item, daemon=True) for item in traffic.items()]
    events.append("quiet")
    for thread in threads:
        thread.start()
    end = time.monotonic() + seconds
    time.sleep(10)
    for event, action in itertools.takewhile(
        lambda _: time.monotonic() < end, itertools.cycle(_plan(cluster))
    ):
        events.append(event)
        if failure := timed(action)[1]:
            report.row(event, 1, "failed", 0, str(failure))
        time.sleep(4)
    over.set()
    for thread in threads:
        thread.join(160)
    for number, event in enumerate(events):
        _tell(report, event, [call for call in calls if call.event == number])
    report.row("failed calls", sum(bool(call.failure) for call in calls), "calls", 0, f"of {len(calls)}")
    reader = Gateway(cluster, MANDATE)
    reads = together(
        lambda item: timed(lambda: until(partial(reader.decrypt, *item), 5, "a read")), stored, 32
    )
    lost = sum(bool(failure) for _, failure in reads)
    report.row("acknowledged and unreadable", lost, "items", 0, f"of {len(stored)}")


def _plan(cluster: Cluster) -> list[tuple[str, Action]]:
    def away(absence: Absence, name: str, seconds: float, after: float = 0) -> None:
        time.sleep(after)
        with cluster.without(absence, name):
            time.sleep(seconds)
        cluster.await_serving()

    refresh = partial(cluster.operator, "share refresh --all --yes")
    plan: list[tuple[str, Action]] = [(f"restart {n}", partial(away, "stopped", n, 1)) for n in SERVERS]
    plan.append(("refresh all", refresh))
    for key in ("wrap", "hybrid-wrap", "ed25519", "ecdsa"):
        plan.append((f"rotate {key}", partial(cluster.operator, f"key rotate {key} --yes")))
    absences: dict[Absence, float] = {"dead": 6, "cut": 25, "hanging": 25}
    for (absence, seconds), name in itertools.product(absences.items(), ["node-2", *COORDINATORS]):
        plan.append((f"{name} {absence}", partial(away, absence, name, seconds)))
    for name in ("node-4", "coordinator"):
        kill = partial(away, "dead", name, 2, after=5)
        plan.append((f"{name} killed in a refresh", partial(side_by_side, refresh, kill)))
    return plan


def _tell(report: Report, event: str, calls: list[Call]) -> None:
    longest = {call.what: call.took for call in sorted(calls, key=lambda call: call.took)}
    worst = sorted(longest, key=longest.__getitem__, reverse=True)[:4]
    failed = [call for call in calls if call.failure]
    note = f"{len(failed)} of {len(calls)} failed; " + ", ".join(f"{w} {longest[w]:.1f}" for w in worst)
    note += "".join(f"\n  {what}: {why}" for what, why in {c.what: c.failure for c in failed}.items())
    stall = max((took for what, took in longest.items() if what != CREATION), default=0)
    report.row(f"longest use: {event}", stall, "s", STALL, note)
