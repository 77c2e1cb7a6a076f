"""Measures P-256 signatures of a 3 of 5 cluster through the Transit door.

The first signatures of new and of refreshed keys are compared with later ones; all are digests, which take no
presignature. `--against` names the programs of another release, whose sustained rate is measured in turns.
"""

from __future__ import annotations

import argparse
import contextlib
import io
import statistics
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import harness
from harness import Cluster, Launcher
from transit_client import Transit, b64, start_gateway


@contextlib.contextmanager
def started(programs: Path) -> Iterator[tuple[Cluster, Transit]]:
    harness.BIN = programs
    with tempfile.TemporaryDirectory(prefix="quorate-") as path:
        launch = Launcher(Cluster(Path(path) / "cluster", nodes=5, threshold=3), Path(path))
        try:
            launch.cluster.start()
            launch.cluster.create_curve_key("p256", "busy")
            yield launch.cluster, start_gateway(launch)
        finally:
            # The servers' logs would bury the figures.
            with contextlib.redirect_stdout(io.StringIO()):
                launch.close()
            launch.cluster.kill()


def signature(transit: Transit, key: str) -> float:
    """Returns the milliseconds for a digest, without the gateway's look-up of the key."""
    transit.request("GET", f"/transit/keys/{key}").raise_for_status()
    begun = time.monotonic()
    transit.write(f"sign/{key}", input=b64(bytes(32)), prehashed=True)
    return 1000 * (time.monotonic() - begun)


def report(name: str, times: list[tuple[float, float]]) -> None:
    later = statistics.median(later for _, later in times)
    ratios = [first / later for first, _ in times]
    print(
        f"{name}: {statistics.median(ratios):.2f} (at most {max(ratios):.2f}) times {later:.1f} ms",
        flush=True,
    )


def first_signatures(cluster: Cluster, transit: Transit, keys: int, pause: int) -> None:
    def first_and_later(key: str) -> tuple[float, float]:
        return signature(transit, key), statistics.median(signature(transit, key) for _ in range(3))

    def create(name: str) -> str:
        cluster.grant_digests(cluster.create_curve_key("p256", name))
        return name

    for wait in (0, 1):
        times = []
        for number in range(3):
            # The coordinator rests after it has paired the nodes.
            time.sleep(5)
            key = create(f"new-{wait}-{number}")
            time.sleep(wait)
            times.append(first_and_later(key))
        report(f"first signature, {wait} s after a creation", times)
    names = [create(f"key-{number}") for number in range(keys)]
    cluster.operator("share", "refresh", "--all")
    time.sleep(pause)
    report(f"first of each of {keys} keys, {pause} s after a refresh", [first_and_later(n) for n in names])


def rate(transit: Transit, seconds: float) -> float:
    begun = time.monotonic()

    def work(_: int) -> int:
        count = 0
        while time.monotonic() < begun + seconds:
            transit.write("sign/busy", input=b64(b"message"))
            count += 1
        return count

    with ThreadPoolExecutor(8) as pool:
        return sum(pool.map(work, range(8))) / (time.monotonic() - begun)


def main(against: Path | None, keys: int, pause: int, seconds: int) -> None:
    with started(harness.BIN) as (cluster, ours):
        first_signatures(cluster, ours, keys, pause)
        if against is None:
            return
        with started(against) as (_, theirs):
            rate(ours, 1)
            harness.eventually(lambda: rate(theirs, 1))
            for _ in range(3):
                new, old = rate(ours, seconds), rate(theirs, seconds)
                print(
                    f"sustained, 8 at once: {new:.0f} a second against {old:.0f}: {new / old:.2f}", flush=True
                )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--against", type=Path, help="the folder with the programs of another release")
    parser.add_argument("--keys", type=int, default=100, help="keys to refresh")
    parser.add_argument("--pause", type=int, default=60, help="seconds between refresh and signatures")
    parser.add_argument("--seconds", type=int, default=5, help="length of each measurement of the rate")
    main(**vars(parser.parse_args()))
