"""Compares the Transit door with Vault's, and with that of another release, under the same loads.

Vault has raft storage and an audit file. Quorate has five nodes with a threshold of three, a coordinator and
the gateway. All run on loopback without TLS to the callers. The sides alternate, so that a drift of the
machine affects all. Rates and processor times are for one item, and those of the five nodes are added up.
`vault` (conda-forge) and `wrk` (Debian) must be on PATH. Exits with 1 if a call has failed.
"""

from __future__ import annotations

import argparse
import contextlib
import sys
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from harness import program
from transit_loads import BATCH, CREATIONS_AT_ONCE, Load, batches, creations, records, singles, tenants
from transit_rounds import alternate, measure, memory, print_ratio
from transit_sides import Side, new_launcher, start_quorate, start_vault


class Row(NamedTuple):
    title: str
    at_once: int
    prepare: Callable[[Side, int], Load]


CONCURRENT = {
    "decrypt-records": Row("decrypt, a context for each record", 64, partial(records, "decrypt")),
    "encrypt-records": Row("encrypt, a context for each record", 64, partial(records, "encrypt")),
    "decrypt-batch": Row(f"decrypt {BATCH} items, each with its own context", 4, batches),
    "sign": Row("sign with Ed25519", 16, partial(singles, "sign", [("signer", {})])),
    "decrypt": Row("decrypt", 64, partial(singles, "decrypt", [("cipher", {})])),
    "encrypt": Row("encrypt", 64, partial(singles, "encrypt", [("cipher", {})])),
    # It comes last, so that its keys weigh on no other row.
    "create": Row("create a key", CREATIONS_AT_ONCE, creations),
}
ROWS = {
    name + suffix: row._replace(at_once=at_once)
    for name, row in CONCURRENT.items()
    for suffix, at_once in (("", row.at_once), ("-alone", 1))
}
ONE_KEY = ROWS["decrypt-records"]
RATIOS = {"Vault": "share of Vault's rate", "baseline": "ratio to the baseline"}


@contextlib.contextmanager
def noting(failures: list[str], what: str) -> Iterator[None]:
    """Lets a long run go on after a failed call."""
    try:
        yield
    except (RuntimeError, OSError) as failure:
        failures.append(what)
        print(f"  {what} FAILED: {type(failure).__name__}: {failure}", flush=True)


def compare(sides: Sequence[Side], row: Row, seconds: int, rounds: int) -> None:
    samples = alternate({side.name: row.prepare(side, row.at_once) for side in sides}, seconds, rounds)
    for other, what in RATIOS.items():
        if other in samples:
            print_ratio(what, samples["Quorate"], samples[other])


def many_keys(quorate: Side, options: argparse.Namespace, failures: list[str]) -> None:
    """The load with one key runs twice, because keys may cost something even while they are idle."""
    print(f"{ONE_KEY.title}, over {options.keys} keys, {ONE_KEY.at_once} at once", flush=True)
    one = ONE_KEY.prepare(quorate.with_mandate(), ONE_KEY.at_once)
    before = alternate({"one key, before": one}, options.seconds, options.rounds)
    many = tenants(options.keys, quorate, ONE_KEY.at_once)
    with noting(failures, "many keys"):
        measure(many, options.seconds)
        samples = alternate({"one key": one, "many keys": many}, options.seconds, options.rounds)
        print_ratio("ratio to one key", samples["many keys"], samples["one key"])
        print_ratio("ratio to one key, before", samples["many keys"], before["one key, before"])
    print(f"  resident: {memory(many.side)}", flush=True)
    for minute in range(1, options.soak_minutes + 1):
        with noting(failures, f"minute {minute}"):
            rate = measure(many, 60).rate
            print(f"  minute {minute:3}: {rate:6.0f} a second; {memory(many.side)}", flush=True)


def main(options: argparse.Namespace) -> list[str]:
    """Returns the rows in which a call has failed."""
    program("wrk")
    failures: list[str] = []
    with new_launcher() as launch:
        quorate = start_quorate(launch, options.purpose)
        with contextlib.ExitStack() as others:
            sides = [quorate]
            if options.rows and options.baseline:
                earlier = others.enter_context(new_launcher(options.baseline))
                sides.append(start_quorate(earlier, options.purpose, "baseline", options.baseline))
            if options.rows and options.vault:
                sides.append(start_vault(others.enter_context(new_launcher())))
            for name in options.rows:
                print(f"{name}: {ROWS[name].title}, {ROWS[name].at_once} at once", flush=True)
                with noting(failures, name):
                    compare(sides, ROWS[name], options.seconds, options.rounds)
        if options.keys:
            many_keys(quorate, options, failures)
    return failures


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--rows", nargs="*", choices=ROWS, default=list(ROWS), metavar="ROW", help=", ".join(ROWS))
    add("--seconds", type=int, default=3, help="length of each measurement")
    add("--rounds", type=int, default=3, help="measurements of each side in a row")
    add("--purpose", choices=("wrap", "decrypt"), default="wrap", help="of the rows' cipher keys")
    add("--baseline", type=Path, help="absolute path of another release's programs")
    add("--no-vault", dest="vault", action="store_false", help="leaves Vault out")
    add("--keys", type=int, default=0, help="afterwards runs decrypt-records over so many cached keys")
    add("--soak-minutes", type=int, default=0, help="keeps the load of --keys up, and prints the memory")
    options = parser.parse_args()
    if options.soak_minutes and not options.keys:
        parser.error("--soak-minutes needs --keys")
    return options


if __name__ == "__main__":
    if failed := main(parse()):
        sys.exit(f"calls failed in: {', '.join(failed)}")
