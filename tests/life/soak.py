#!/usr/bin/env python3
"""Runs lives with fresh seeds, and keeps the shrunk steps of those that fail."""

# ruff: noqa: S603, S607

import argparse
import contextlib
import fcntl
import json
import os
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import TextIO

ROOT = Path(__file__).resolve().parents[2]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
HOME = Path(os.environ.get("QUORATE_SOAK_DIR", TARGET / "life-soak")).resolve()
PROGRAMS = ["quorate", "quorate-node", "quorate-coordinator", "quorate-gateway"]
# Seconds for a seed, shrinking included. Only a command that hangs takes so long.
SEED_TIMEOUT = 4 * 3600
# Bytes that must be free for the nodes' disks to be kept in memory.
MEMORY_NEEDED = 1 << 30


@dataclass
class State:
    """What outlasts an interruption. A seed counts only once it has ended."""

    next_seed: int
    passed: int = 0
    # Each failed seed, with the version of the binaries.
    failed: dict[str, str] = field(default_factory=dict)
    # The first seed of a bounded run that has not ended.
    run_from: int | None = None

    @classmethod
    def load(cls) -> "State":
        try:
            return cls(**json.loads((HOME / "state.json").read_text()))
        except FileNotFoundError:
            return cls(next_seed=10**3 + secrets.randbelow(10**12))

    def save(self) -> None:
        with (HOME / "state.new").open("w") as file:
            json.dump(asdict(self), file)
            file.flush()
            os.fsync(file.fileno())
        (HOME / "state.new").replace(HOME / "state.json")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("start", help="build, then run in the background until stopped")
    commands.add_parser("status", help="show the progress and the failures")
    commands.add_parser("stop", help="stop; the next start repeats the interrupted seed")
    bounded = commands.add_parser("run", help="run some seeds, and exit with 1 if one fails")
    bounded.add_argument("seeds", type=int, nargs="?", default=5)
    args = parser.parse_args()

    (HOME / "failures").mkdir(parents=True, exist_ok=True)
    # The soak holds this lock while it lives, so the process ID in it is never a stale one.
    with (HOME / "lock").open("a+") as lock:
        running = acquire(lock)
        if args.command == "stop" and running:
            os.kill(running, signal.SIGTERM)
            fcntl.flock(lock, fcntl.LOCK_EX)
            running = None
        if args.command in ("status", "stop"):
            show(running)
            return 0
        if running:
            sys.exit(f"a soak runs in {HOME}: stop it, or set QUORATE_SOAK_DIR")
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, lambda received, _: sys.exit(128 + received))
        copy_binaries()
        return run(args.seeds) if args.command == "run" else start(lock)


def acquire(lock: TextIO) -> int | None:
    """Takes the lock, or returns the process that has it."""
    while True:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            if holder := (HOME / "lock").read_text():
                return int(holder)
        else:
            name_holder(lock, os.getpid())
            return None


def name_holder(lock: TextIO, process: int) -> None:
    lock.truncate(0)
    print(process, file=lock, flush=True)


def copy_binaries() -> None:
    """Takes copies, so that a build in the checkout changes no running life."""
    source = os.environ.get("QUORATE_BIN")
    if not source:
        subprocess.run(["cargo", "build", "--release", "--locked"], cwd=ROOT, check=True)
    binaries = {name: Path(source or TARGET / "release") / name for name in PROGRAMS}
    binaries["life"] = Path(os.environ.get("QUORATE_LIFE_TEST") or build_test())
    (HOME / "bin").mkdir(exist_ok=True)
    for name, path in binaries.items():
        shutil.copy(path, HOME / "bin/new")
        (HOME / "bin/new").replace(HOME / "bin" / name)


def build_test() -> str:
    line = "cargo test --workspace --locked --test life --no-run"
    output = subprocess.check_output([*line.split(), "--message-format=json-render-diagnostics"], cwd=ROOT)
    built = (message for message in map(json.loads, output.splitlines()) if "executable" in message)
    return str(next(m["executable"] for m in built if m["target"]["name"] == "life"))


def start(lock: TextIO) -> int:
    if child := os.fork():
        name_holder(lock, child)
        print(f"the soak runs as process {child}, and logs to {HOME / 'log'}")
        return 0
    os.setsid()
    with Path(os.devnull).open() as nothing, (HOME / "log").open("a") as log:
        for descriptor, file in enumerate([nothing, log, log]):
            os.dup2(file.fileno(), descriptor)
    state = State.load()
    state.run_from = None
    while True:
        take_seed(state)


def run(count: int) -> int:
    state = State.load()
    state.run_from = state.run_from or state.next_seed
    first = state.run_from
    while state.next_seed < first + count:
        take_seed(state)
    state.run_from = None
    state.save()
    show(None)
    return int(any(int(seed) >= first for seed in state.failed))


def take_seed(state: State) -> None:
    state.save()
    seed, output = state.next_seed, HOME / "current.out"
    version = subprocess.check_output([HOME / "bin/quorate", "--version"], text=True).strip()
    code = live(seed, output)
    if code == 0:
        state.passed += 1
    elif code is None or (HOME / f"failures/life-seed-{seed}.steps").exists():
        output.replace(HOME / f"failures/life-seed-{seed}.out")
        state.failed[str(seed)] = version
    else:
        # A full disk or a missing compiler would fail every further seed too.
        sys.exit(f"seed {seed} could not run: see {output}")
    state.next_seed += 1
    state.save()
    outcome = {0: "passes", None: "hangs"}.get(code, "fails")
    print(f"seed {seed} {outcome} with {version}", flush=True)


def live(seed: int, output: Path) -> int | None:
    """Returns the test's exit code, or None after a timeout. Leaves no process behind."""
    with tempfile.TemporaryDirectory(dir=memory()) as scratch, output.open("w") as log:
        settings = {
            "QUORATE_BIN": str(HOME / "bin"),
            "QUORATE_FIRST": str(seed),
            "QUORATE_SIM_SEEDS": "1",
            "QUORATE_LIFE_OUT": str(HOME / "failures"),
            "TMPDIR": scratch,
        }
        test = subprocess.Popen(
            [HOME / "bin/life", "search", "--exact", "--ignored", "--nocapture"],
            env=os.environ | settings,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
        try:
            return test.wait(SEED_TIMEOUT)
        except subprocess.TimeoutExpired:
            return None
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(test.pid, signal.SIGKILL)
            test.wait()


def memory() -> str | None:
    """Returns a directory in memory if it has room, and can hold the library that moves clocks."""
    path = "/dev/shm"  # noqa: S108
    if "TMPDIR" in os.environ or not os.access(path, os.W_OK):
        return None
    can_load = not os.statvfs(path).f_flag & os.ST_NOEXEC
    return path if can_load and shutil.disk_usage(path).free >= MEMORY_NEEDED else None


def show(running: int | None) -> None:
    state = State.load()
    print(f"the soak runs as process {running}" if running else "no soak runs")
    print(f"seeds: {state.passed} passed, {len(state.failed)} failed")
    for seed, version in state.failed.items():
        ends = ["-shrunk.steps", ".steps", ".out"]
        files = (HOME / f"failures/life-seed-{seed}{end}" for end in ends)
        if best := next(filter(Path.exists, files), None):
            print(f"{best} ({version})")


if __name__ == "__main__":
    sys.exit(main())
