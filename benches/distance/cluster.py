"""Five nodes and two coordinators, as real processes behind slow links."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Literal, NamedTuple

from links import INNER, OUTER, Links
from waiting import Failed, until

# Round trips from the coordinators, in milliseconds. The nearest nodes are not the first ones.
DISTANCES = {"node-1": 300, "node-2": 20, "node-3": 180, "node-4": 100, "node-5": 60}
NODES = list(DISTANCES)
COORDINATORS = ["coordinator", "coordinator-2"]
SERVERS = NODES + COORDINATORS

# Stopped and dead servers refuse connections, hanging ones accept them, and cut ones lose all packets.
Absence = Literal["stopped", "dead", "hanging", "cut"]


class Usage(NamedTuple):
    """Seconds of a processor, and bytes in memory, in the home and over the link."""

    processor: float
    memory: int
    disk: int
    link: int


class Cluster:
    """Starts without delays, so that keys are made quickly. `spread` then moves the parties apart."""

    def __init__(self, folder: Path, stretch: float, client_distance: float) -> None:
        self.folder = folder
        self._distances = {node: distance * stretch for node, distance in DISTANCES.items()}
        # The least that a use can take, in seconds: from the client to the third-nearest node and back.
        self.trip = (sorted(self._distances.values())[2] + client_distance) / 1000
        self._distances |= dict.fromkeys(COORDINATORS, client_distance)
        self._running: dict[str, subprocess.Popen[bytes]] = {}
        self.run("quorate cluster init --local 5 --threshold 3 --dir c")
        self._ports = {name: self._move_behind_link(name) for name in SERVERS}
        self._links = Links(self._ports)

    def _move_behind_link(self, name: str) -> int:
        settings = self.folder / "c" / name / f"{kind_of(name)}.toml"
        text = settings.read_text()
        line = re.search(rf'^listen = "{re.escape(OUTER)}:(\d+)"', text, re.M)
        assert line, f"{settings} names no address"
        settings.write_text(text.replace(line[0], f'listen = "{INNER}:{line[1]}"'))
        return int(line[1])

    def close(self, logs: Path | None) -> None:
        self.stop(*self._running, how=signal.SIGKILL)
        self._links.close()
        if logs:
            shutil.copytree(self.folder, logs / self.folder.name, ignore=shutil.ignore_patterns("c", "token"))

    def spread(self) -> None:
        """Also restarts the coordinators, so that they forget the latencies of loopback."""
        self.stop(*COORDINATORS)
        for name, distance in self._distances.items():
            self._links.delay(name, distance)
        self.start(*COORDINATORS)
        self.await_serving()

    def settle(self) -> None:
        """Waits until the coordinators have ended the comparison of nodes that follows their start."""

        def is_calm() -> bool:
            before = sum(map(self._links.carried, SERVERS))
            time.sleep(10)
            return sum(map(self._links.carried, SERVERS)) - before < 200_000

        until(is_calm, 300, "the links are calm")

    def spawn(self, name: str, command: str) -> None:
        with (self.folder / f"{name}.log").open("a") as log:
            self._running[name] = subprocess.Popen(  # noqa: S603
                command.split(),
                cwd=self.folder,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, "MALLOC_ARENA_MAX": "2"},
            )

    def start(self, *names: str) -> None:
        for name in names:
            self.spawn(name, f"quorate-{kind_of(name)} run --home c/{name}")

    def _send(self, how: signal.Signals, *names: str) -> None:
        for name in names:
            self._running[name].send_signal(how)

    def stop(self, *names: str, how: signal.Signals = signal.SIGTERM) -> None:
        self._send(how, *names)
        for name in names:
            self._running.pop(name).wait(60)

    @contextlib.contextmanager
    def without(self, absence: Absence, *names: str) -> Iterator[None]:
        with contextlib.ExitStack() as afterwards:
            if absence == "hanging":
                self._send(signal.SIGSTOP, *names)
                afterwards.callback(self._send, signal.SIGCONT, *names)
            elif absence == "cut":
                drops = "".join(f"tcp {end}port {self._ports[name]} drop;" for name in names for end in "sd")
                chain = f"chain c {{ type filter hook input priority 0; {drops} }}"
                self.run("nft -f -", f"table ip cut {{ {chain}\n}}".encode())
                afterwards.callback(self.run, "nft delete table ip cut")
            else:
                self.stop(*names, how=signal.SIGKILL if absence == "dead" else signal.SIGTERM)
                afterwards.callback(self.start, *names)
            yield

    def run(self, command: str, stdin: bytes = b"", seconds: float = 150) -> bytes:
        try:
            done = subprocess.run(  # noqa: S603
                command.split(), cwd=self.folder, input=stdin, capture_output=True, timeout=seconds
            )
        except subprocess.TimeoutExpired:
            raise Failed(f"no end within {seconds} s") from None
        if done.returncode:
            words = (done.stderr or done.stdout).decode(errors="replace").split()
            raise Failed(f"exit {done.returncode}: {' '.join(words)[-500:]}")
        return done.stdout

    def operator(self, command: str, seconds: float = 150) -> bytes:
        return self.run(f"quorate --home c/operator-1 {command}", seconds=seconds)

    def client(self, command: str, stdin: bytes = b"") -> bytes:
        return self.run(f"quorate --home c/client {command}", stdin)

    def add_client(self, name: str) -> None:
        said = self.run(f"quorate client keygen --dir c/{name} --name {name} --roster c/client/roster.json")
        identity = re.search(rf"^{name}=\S+", said.decode(), re.M)
        assert identity, said
        self.operator(f"client add {identity[0]}")

    def await_serving(self) -> None:
        until(lambda: self.operator("cluster status").count(b"  serving ") == len(NODES), 90, "all serve")

    def await_node(self, node: str) -> None:
        until(lambda: b"serving" in self.run(f"quorate-node status --home c/{node}"), 90, f"{node} serves")

    def usage(self, name: str) -> Usage:
        stat = Path(f"/proc/{self._running[name].pid}/stat").read_text().rsplit(")")[-1].split()
        stored = 0
        for file in (self.folder / "c" / name).rglob("*"):
            with contextlib.suppress(OSError):
                stored += min(file.stat().st_size, file.stat().st_blocks * 512)
        return Usage(
            processor=(int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK"),
            memory=int(stat[21]) * os.sysconf("SC_PAGE_SIZE"),
            disk=stored,
            link=self._links.carried(name) if name in SERVERS else 0,
        )


def kind_of(name: str) -> str:
    return name.split("-")[0]
