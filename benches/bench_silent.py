"""Compares the tail of decryptions in a healthy cluster with that in one whose busiest node falls silent.

Five nodes with a threshold of three run on loopback. The two cases alternate, so that a drift of the machine
affects both. The node stops during the measurement, so the requests that find out count too.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import statistics
import tempfile
import threading
from pathlib import Path

from harness import Cluster

# Seconds until the node stops: `quorate bench` starts, and warms up for one second.
ONSET = 1.2


def tail(cluster: Cluster, bench: list[str]) -> float:
    """Returns the 99th percentile in milliseconds."""
    measured = json.loads(cluster.client("--output", "json", *bench))["measured"]
    assert not measured["failed"], measured
    return float(measured["p99_us"]) / 1000


def compare(cluster: Cluster, bench: list[str]) -> float:
    before = {index: cluster.log_length(index) for index in cluster.nodes}
    healthy = tail(cluster, bench)
    busiest = max(cluster.nodes, key=lambda index: cluster.log_length(index) - before[index])
    node = cluster.nodes[busiest].process
    assert node is not None
    threading.Timer(ONSET, node.send_signal, [signal.SIGSTOP]).start()
    silent = tail(cluster, bench)
    node.send_signal(signal.SIGCONT)
    print(f"p99 healthy {healthy:5.2f} ms, with node {busiest} silent {silent:5.2f} ms", flush=True)
    return silent / healthy


def main(rate: float, seconds: float, rounds: int) -> None:
    os.sync()
    with tempfile.TemporaryDirectory(prefix="quorate-") as path:
        cluster = Cluster(Path(path) / "cluster", nodes=5, threshold=3)
        try:
            cluster.start()
            key = cluster.create_key()
            bench = ["bench", "decrypt", "--key", key, "--rate", str(rate), "--seconds", str(seconds)]
            ratios = [compare(cluster, bench) for _ in range(rounds)]
        finally:
            cluster.kill()
    print(
        f"silent over healthy: median {statistics.median(ratios):.2f}, {min(ratios):.2f} to {max(ratios):.2f}"
    )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rate", type=float, default=0, help="requests a second; 0: one after the other")
    parser.add_argument("--seconds", type=float, default=3, help="length of each measurement")
    parser.add_argument("--rounds", type=int, default=5, help="pairs of measurements")
    main(**vars(parser.parse_args()))
