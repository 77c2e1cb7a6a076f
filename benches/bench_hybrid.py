"""Compares hybrid keys with keys of the curve alone, on five nodes with a threshold of three."""

from __future__ import annotations

import argparse
import tempfile
from pathlib import Path

from harness import BIN, Cluster, run


def main(seconds: float) -> None:
    with tempfile.TemporaryDirectory(prefix="quorate-") as path:
        cluster = Cluster(Path(path) / "cluster", nodes=5, threshold=3)
        try:
            cluster.start()
            purposes = ("wrap", "decrypt")
            hybrid = ",".join(cluster.create_hybrid_key(purpose) for purpose in purposes)
            curve = ",".join(cluster.create_key(purpose) for purpose in purposes)
            bench = ("bench", "compare", "--key", hybrid, "--against", curve, "--seconds", str(seconds))
            timeout = 300 + int(60 * seconds)
            print(run(BIN / "quorate", "--home", cluster.home, *bench, timeout=timeout).stdout.decode())
        finally:
            cluster.kill()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=3, help="load on each key in each row")
    main(**vars(parser.parse_args()))
