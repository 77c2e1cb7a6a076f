"""Runs the Rust tests of a later tier, each in a process of its own, and prints the costliest.

See "Test tiers" in CONTRIBUTING.md.
"""

import argparse
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from threading import Event

ROOT = Path(__file__).resolve().parents[2]
# The seconds after which a test of each tier counts as hung.
TIMEOUTS = {"ci": 15 * 60, "long": 12 * 60 * 60}
COSTLIEST = 60
SLOWEST = 10


@dataclass(frozen=True)
class Test:
    """One test of a compiled test program."""

    executable: Path
    package: Path
    target: str
    name: str

    def __str__(self) -> str:
        return f"{self.target} {self.name}"


class Outcome(Enum):
    """How a test has ended. A skipped test has shown nothing, so it fails its tier."""

    PASSED = "ok"
    FAILED = "FAILED"
    SKIPPED = "SKIPPED"
    STOPPED = "TIMED OUT"


@dataclass(frozen=True)
class Result:
    """A finished test. Its CPU time includes the processes that it has waited for."""

    test: Test
    outcome: Outcome
    output: str
    seconds: float
    cpu_seconds: float

    def __str__(self) -> str:
        return f"{self.seconds:6.1f} s {self.cpu_seconds:6.1f} CPU s  {self.test} ... {self.outcome.value}"


def lines_of(*command: str | Path) -> list[str]:
    return subprocess.check_output(command, cwd=ROOT, text=True).splitlines()  # noqa: S603


def build() -> list[str]:
    """Builds the test programs, and returns Cargo's messages."""
    command = "cargo test --workspace --locked --no-run --quiet --message-format=json-render-diagnostics"
    return lines_of(*command.split())


def find_tests(tier: str, messages: list[str]) -> Iterator[Test]:
    """Asks each test program in Cargo's messages for the tests that name this tier."""
    for artifact in map(json.loads, messages):
        if artifact.get("executable") and artifact["profile"]["test"]:
            executable, package = Path(artifact["executable"]), Path(artifact["manifest_path"]).parent
            for name, named_tier in read_tiers(executable).items():
                if named_tier == tier:
                    yield Test(executable, package, artifact["target"]["name"], name)


def read_tiers(executable: Path) -> dict[str, str]:
    """Returns the tier of each ignored test. The harness prints the reason only when it passes one over."""
    listed = lines_of(executable, "--list", "--ignored", "--format=terse")
    names = [line.removesuffix(": test") for line in listed]
    if not names:
        return {}
    reason = re.compile(r"test (\S+) .*ignored, (ci|long|tool)(: .*)?")
    matches = map(reason.fullmatch, lines_of(executable, "--exact", *names))
    tiers = {match[1]: match[2] for match in matches if match}
    if homeless := sorted(set(names) - set(tiers)):
        sys.exit(f"no tier runs these tests of {executable.name}: {', '.join(homeless)}")
    return tiers


def run(test: Test, timeout: float, interrupted: Event) -> Result:
    """Runs a test, and then kills whatever it has left running."""
    begun, is_stopped = time.monotonic(), False
    with tempfile.TemporaryFile("w+", errors="replace") as log:
        process = subprocess.Popen(  # noqa: S603
            [test.executable, "--ignored", "--nocapture", "--exact", test.name],
            cwd=test.package,
            env={**os.environ, "CARGO_MANIFEST_DIR": str(test.package)},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
        while not (ended := os.wait4(process.pid, os.WNOHANG))[0]:
            if interrupted.wait(0.05) or time.monotonic() - begun > timeout:
                is_stopped = True
                os.killpg(process.pid, signal.SIGKILL)
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        _, status, usage = ended
        process.returncode = os.waitstatus_to_exitcode(status)
        log.seek(0)
        output = log.read()
    outcome = Outcome.STOPPED if is_stopped else judge(process.returncode, output)
    return Result(test, outcome, output, time.monotonic() - begun, usage.ru_utime + usage.ru_stime)


def judge(code: int, output: str) -> Outcome:
    # The harness also exits with 0 if no test has the name.
    if code != 0 or "test result: ok. 1 passed" not in output:
        return Outcome.FAILED
    return Outcome.SKIPPED if re.search(r"(?im)(^|\.\.\. )skipped: ", output) else Outcome.PASSED


def run_all(tests: list[Test], timeout: float, journal: Path) -> list[Result]:
    results, interrupted = [], Event()
    # Cluster tests often wait, so there is one more of them than cores.
    pool = ThreadPoolExecutor(len(os.sched_getaffinity(0)) + 1)
    try:
        with journal.open("a") as passed:
            for future in as_completed(pool.submit(run, test, timeout, interrupted) for test in tests):
                results.append(result := future.result())
                print(result, flush=True)
                if result.outcome is Outcome.PASSED:
                    print(result.test, file=passed, flush=True)
                else:
                    print(result.output, flush=True)
    finally:
        interrupted.set()
        pool.shutdown(cancel_futures=True)
    return results


def print_times(results: list[Result]) -> None:
    """Prints the tests with the most CPU time, and what moving each with those above it would save."""
    total, saved = sum(result.cpu_seconds for result in results), 0.0
    print(f"\nThe costliest of {len(results)} tests, which took {total:.0f} CPU s, with their running sum:")
    for result in sorted(results, key=lambda result: -result.cpu_seconds)[:COSTLIEST]:
        saved += result.cpu_seconds
        print(f"{saved:6.0f} {result}")
    print("\nThe slowest tests:", *sorted(results, key=lambda result: -result.seconds)[:SLOWEST], sep="\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tier", choices=TIMEOUTS)
    parser.add_argument("filters", nargs="*", help="run only the tests whose names contain one of these")
    parser.add_argument(
        "--journal", type=Path, default=os.devnull, help="record passed tests here, and do not repeat them"
    )
    parser.add_argument("--built", type=Path, help="the JSON messages of a build, so that Cargo is not run")
    options = parser.parse_args()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))

    filters = options.filters or [""]
    messages = options.built.read_text().splitlines() if options.built else build()
    tests = [test for test in find_tests(options.tier, messages) if any(w in str(test) for w in filters)]
    if not tests:
        sys.exit(f"no test of the tier {options.tier} matches")
    done = options.journal.read_text().splitlines() if options.journal.exists() else []
    remaining = sorted((test for test in tests if str(test) not in done), key=str)
    results = run_all(remaining, TIMEOUTS[options.tier], options.journal)

    print_times(results)
    if failed := [result for result in results if result.outcome is not Outcome.PASSED]:
        print("\nThese did not pass:", *failed, sep="\n")
    verdict = "FAILED" if failed else "ok"
    print(f"\ntest result: {verdict}. {len(tests) - len(failed)} passed; {len(failed)} failed")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
