"""Runs `quorate bench overload` against five nodes with a threshold of three, on loopback."""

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
            bench = ("bench", "overload", "--key", cluster.create_key(), "--seconds", str(seconds))
            timeout = 120 + int(10 * seconds)
            print(run(BIN / "quorate", "--home", cluster.home, *bench, timeout=timeout).stdout.decode())
        finally:
            cluster.kill()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=5, help="length of each measurement")
    main(**vars(parser.parse_args()))
