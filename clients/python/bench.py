"""Measures this package beside `quorate bench`, in turns on one cluster.

    python bench.py FOLDER_OF_PROGRAMS [--seconds 3] [--turns 3]

It starts three of five nodes on this machine. The exit code is 1 if a median misses its bar.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from quorate import AsyncClient, Client

AT_ONCE = 64
#: The most that a lone call may take, and the least rate of `AT_ONCE` calls, as shares of Rust's.
TIME_BAR, RATE_BAR = 1.3, 0.7
#: The message and the number of ciphertexts of `quorate bench`.
MESSAGE, POOL = b"\x5a" * 64, 64
KEYS = {"decrypt": "demo", "sign": "release"}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("programs", type=Path, help="has quorate, quorate-node and quorate-coordinator")
    parser.add_argument("--seconds", type=float, default=3.0, help="of each measurement")
    parser.add_argument("--turns", type=int, default=3)
    options = parser.parse_args()
    results: dict[tuple[str, str, int], list[tuple[float, float]]] = defaultdict(list)
    with cluster(options.programs) as home, Client.open(home, timeout=60) as client:
        print(f"engine: {client.engine}")
        for _ in range(options.turns):
            for operation, key in KEYS.items():
                theirs = rust(options.programs, home, key, operation, options.seconds)
                for caller, at_once, ours in python(client, key, operation, options.seconds):
                    results[operation, caller, at_once].append((ours, theirs[at_once]))
    return 0 if report(results) else 1


@contextlib.contextmanager
def cluster(programs: Path) -> Iterator[Path]:
    """Runs a cluster, and yields its client's home."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as running:
        quorate(programs, "cluster", "init", "--local", "5", "--threshold", "3", "--dir", folder)
        for kind, home in (("coordinator", "coordinator"), *(("node", f"node-{i}") for i in range(1, 6))):
            command = [programs / f"quorate-{kind}", "run", "--home", Path(folder, home)]
            server = running.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
            running.callback(server.terminate)
        end, missing = time.monotonic() + 60, dict(KEYS)
        while missing:
            purpose, key = next(iter(missing.items()))
            try:
                quorate(
                    programs,
                    "--home",
                    f"{folder}/operator-1",
                    "key",
                    "create",
                    key,
                    "--purpose",
                    purpose,
                    "--client=client",
                )
                del missing[purpose]
            except RuntimeError:  # the nodes are still starting
                if time.monotonic() > end:
                    raise
                time.sleep(0.3)
        yield Path(folder, "client")


def quorate(programs: Path, *arguments: str) -> str:
    done = subprocess.run([programs / "quorate", *arguments], capture_output=True, text=True)
    if done.returncode != 0:
        raise RuntimeError(done.stderr)
    return done.stdout


def rust(programs: Path, home: Path, key: str, operation: str, seconds: float) -> dict[int, float]:
    """Returns the figure for each number of calls at once."""
    command = ["bench", "compare", "--key", key, "--batch", "2", "--seconds", str(seconds)]
    rows = json.loads(quorate(programs, "--home", str(home), "--output", "json", *command))["rows"]
    measured = {row["at_once"]: row["measured"] for row in rows if row["operation"] == operation}
    if any(row["failed"] for row in measured.values()):
        raise RuntimeError(f"calls of `quorate bench` have failed: {measured}")
    return {1: measured[1]["p50_us"] / 1000, AT_ONCE: measured[AT_ONCE]["per_second"]}


def python(client: Client, key: str, operation: str, seconds: float) -> Iterator[tuple[str, int, float]]:
    """Yields the median milliseconds of a lone call, and the calls a second of many, for each caller."""
    sealed = client.encrypt_batch(key, [MESSAGE] * POOL)[0] if operation == "decrypt" else []

    def request(client, number):
        return client.decrypt(sealed[number % POOL]) if sealed else client.sign(key, MESSAGE)

    callers = {"threads": lambda *load: in_threads(lambda number: request(client, number), *load)}
    if client.engine == "native":
        awaited = AsyncClient(client)
        callers["asyncio"] = lambda *load: asyncio.run(
            in_tasks(lambda number: request(awaited, number), *load)
        )
    for name, run in callers.items():
        for at_once in (1, AT_ONCE):
            run(at_once, min(1.0, seconds / 4))  # warms up as `quorate bench` does
            began = time.perf_counter()
            times = run(at_once, seconds)
            rate = len(times) / (time.perf_counter() - began)
            yield name, at_once, statistics.median(times) * 1000 if at_once == 1 else rate


def in_threads(request: Callable[[int], object], at_once: int, seconds: float) -> list[float]:
    end, times = time.perf_counter() + seconds, []

    def caller() -> None:
        while (began := time.perf_counter()) < end:
            request(len(times))
            times.append(time.perf_counter() - began)

    with ThreadPoolExecutor(at_once) as pool:
        for running in [pool.submit(caller) for _ in range(at_once)]:
            running.result()
    return times


async def in_tasks(request: Callable[[int], Awaitable[object]], at_once: int, seconds: float) -> list[float]:
    end, times = time.perf_counter() + seconds, []

    async def caller() -> None:
        while (began := time.perf_counter()) < end:
            await request(len(times))
            times.append(time.perf_counter() - began)

    await asyncio.gather(*(caller() for _ in range(at_once)))
    return times


def report(results: dict[tuple[str, str, int], list[tuple[float, float]]]) -> bool:
    """Prints the medians of the turns, and returns whether all meet their bars."""
    line = "{:<10}{:<9}{:>7}{:>12}{:>12}{:>7}{:>11}  {}"
    print(line.format("OPERATION", "CALLER", "AT ONCE", "PYTHON", "RUST", "RATIO", "TURNS", "BAR"))
    verdicts = []
    for (operation, caller, at_once), turns in results.items():
        ratios = [ours / theirs for ours, theirs in turns]
        ratio, is_lone = statistics.median(ratios), at_once == 1
        verdicts.append(ratio <= TIME_BAR if is_lone else ratio >= RATE_BAR)
        medians = map(statistics.median, zip(*turns, strict=True))
        figures = [f"{median:.2f} ms" if is_lone else f"{median:.0f}/s" for median in medians]
        bar = f"at most {TIME_BAR}" if is_lone else f"at least {RATE_BAR}"
        shares = f"{ratio:.2f}", f"{min(ratios):.2f}-{max(ratios):.2f}"
        print(
            line.format(
                operation, caller, at_once, *figures, *shares, bar + ("" if verdicts[-1] else ": MISSED")
            )
        )
    return all(verdicts)


if __name__ == "__main__":
    sys.exit(main())
