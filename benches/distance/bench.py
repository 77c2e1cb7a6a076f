#!/usr/bin/env python3
"""Measures a cluster whose nodes stand 20 to 300 ms from its coordinators.

Needs Linux, age, openssl, unshare, ip and nft, and the programs in QUORATE_BIN or on the PATH. It runs in a
network namespace of its own. A part takes 1 to 15 minutes, and its limits assume idle processors.
Exits with 1 if a limit is missed, and with 2 if it could not run.
"""

import argparse
import os
import signal
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable
from pathlib import Path

from background import idle, news
from clouds import clouds
from cluster import SERVERS, Cluster
from outages import outage, silence
from records import records
from report import Report
from soak import soak
from speed import load, orders, uses

PARTS: dict[str, Callable[..., None]] = {
    "uses": uses,
    "orders": orders,
    "load": load,
    "records": records,
    "clouds": clouds,
    "silence": silence,
    "outage": outage,
    "soak": soak,
    "news": news,
    "idle": idle,
}
ISOLATED = "QUORATE_DISTANCE_ISOLATED"


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__,
        epilog="parts:\n" + "\n".join(f"  {name:9}{part.__doc__}" for name, part in PARTS.items()),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("parts", nargs="+", metavar="PART[:ARGUMENT]")
    stretch = "multiplies the nodes' distances, so that processors count for less"
    parser.add_argument("--stretch", type=float, default=1, metavar="FACTOR", help=stretch)
    client = "the round trip from clients to the coordinators"
    parser.add_argument("--client", type=float, default=0, metavar="MS", help=client)
    parser.add_argument("--logs", type=Path, metavar="DIR", help="keeps the servers' logs there")
    options = parser.parse_args()
    for part in options.parts:
        if part.split(":")[0] not in PARTS:
            parser.error(f"{part} is none of {', '.join(PARTS)}")
    return options


def isolate() -> None:
    """Continues in a network namespace that has only loopback."""
    if not os.environ.get(ISOLATED):
        os.environ[ISOLATED] = "1"
        spaces = "-rn" if os.geteuid() else "-n"
        os.execvp("unshare", ["unshare", spaces, sys.executable, *sys.argv])  # noqa: S606, S607
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)  # noqa: S607
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))


def measure(part: str, options: argparse.Namespace) -> int:
    """Runs a part on a new cluster, and returns the number of missed limits."""
    name, *arguments = part.split(":")
    print(f"== {part} (load average {os.getloadavg()[0]:.1f})", flush=True)
    with tempfile.TemporaryDirectory(prefix=f"{name}-") as folder:
        cluster = Cluster(Path(folder), options.stretch, options.client)
        report = Report(cluster.trip)
        try:
            cluster.start(*SERVERS)
            cluster.await_serving()
            PARTS[name](cluster, report, *(int(word) if word.isdigit() else word for word in arguments))
        finally:
            cluster.close(options.logs)
    return report.missed


def main() -> int:
    options = parse()
    try:
        isolate()
        if programs := os.environ.get("QUORATE_BIN"):
            os.environ["PATH"] = f"{Path(programs).resolve()}{os.pathsep}{os.environ['PATH']}"
        missed = sum(measure(part, options) for part in options.parts)
    except Exception:
        traceback.print_exc()
        return 2
    print(f"{missed} limits missed")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
