"""Compares Transit decryptions with one shared context, a context for each record, and a key for each tenant.

Five nodes with a threshold of three, a coordinator and the gateway run on loopback. The rows alternate, so
that a drift of the machine affects all. With `--soak`, the last row then runs for so many seconds while
operators refresh every key. `wrk` (Debian) must be on PATH.
"""

from __future__ import annotations

import argparse
import itertools
from concurrent.futures import ThreadPoolExecutor

from harness import BIN, Cluster, program, run
from transit_loads import Load, context, records, singles, tenants
from transit_rounds import alternate, measure, memory, print_ratio
from transit_sides import new_launcher, start_quorate

AT_ONCE = 64
SOAK_SAMPLES = 10


def soak(cluster: Cluster, load: Load, seconds: int) -> None:
    command = (BIN / "quorate", "--home", cluster.path / "operator-1", "share", "refresh", "--all")
    with ThreadPoolExecutor(1) as pool:
        refresh = pool.submit(run, *command, timeout=10 * seconds)
        for _ in range(SOAK_SAMPLES):
            note = "" if refresh.done() else "; refreshing"
            rate = measure(load, seconds // SOAK_SAMPLES).rate
            print(f"{rate:6.0f} a second; {memory(load.side)}{note}", flush=True)
        print(refresh.result().stdout.decode(), end="")


def main(keys: int, seconds: int, rounds: int, soak_seconds: int) -> None:
    # Its absence must not show only after the keys are created.
    program("wrk")
    with new_launcher() as launch:
        side = start_quorate(launch, "wrap").with_mandate()
        many = tenants(keys, side, AT_ONCE)
        loads = {
            "one shared context": singles("decrypt", [("records", context(0))], side, AT_ONCE),
            "a context for each record": records("decrypt", side, AT_ONCE),
            "a key for each tenant": many,
        }
        measure(many, seconds)
        samples = alternate(loads, seconds, rounds)
        print("Each as a share of the row above it:")
        for above, name in itertools.pairwise(samples):
            print_ratio(name, samples[name], samples[above])
        if soak_seconds:
            soak(launch.cluster, many, soak_seconds)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=10_000, help="number of tenants")
    parser.add_argument("--seconds", type=int, default=5, help="length of each measurement")
    parser.add_argument("--rounds", type=int, default=3, help="measurements of each row")
    parser.add_argument("--soak", dest="soak_seconds", type=int, default=0, help="seconds of the long run")
    main(**vars(parser.parse_args()))
