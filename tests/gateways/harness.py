"""A real cluster, gateways and third-party programs, as processes on loopback."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NoReturn, TypeVar

import pytest

ROOT = Path(__file__).resolve().parents[2]
BIN = Path(os.environ.get("QUORATE_BIN", ROOT / "target/debug"))
# Seconds until a wait fails. Tests wait for events, so only a failing test takes this long.
PATIENCE = 90
# The exit code of a command whose order is not in effect yet.
PENDING = 9
COMPILE_PATIENCE = 900
# The name of the key of the fixture `rsa_key`.
RSA = "doors-rsa"

T = TypeVar("T")
Argument = str | Path
# A TCP port on 127.0.0.1, or the path of a Unix socket.
Endpoint = int | Path


def run(
    *command: Argument,
    stdin: bytes = b"",
    env: Mapping[str, str] | None = None,
    cwd: Path | None = None,
    check: bool = True,
    timeout: int = PATIENCE,
    code: int = 0,
) -> subprocess.CompletedProcess[bytes]:
    """Runs a program to its end, with `env` added to the environment. `check` demands the exit `code`."""
    environment = {**os.environ, **(env or {})}
    result = subprocess.run(
        command, input=stdin, env=environment, cwd=cwd, capture_output=True, timeout=timeout
    )
    if check and result.returncode != code:
        raise RuntimeError(f"{command} exited with {result.returncode}: {result.stderr.decode()}")
    return result


def give_up(reason: str) -> NoReturn:
    """Skips a test that this machine cannot run, or fails it where every test must run."""
    (pytest.fail if os.environ.get("QUORATE_NO_SKIPS") else pytest.skip)(reason)


def program(name: str) -> str:
    """Returns the path of a third-party program, or skips the test if it is not installed."""
    return shutil.which(name) or give_up(f"{name} is not installed")


def library(path: str) -> str:
    """Returns the path of one of Debian's libraries, or skips the test if it is not installed."""
    return path if Path(path).exists() else program(path)


def build_go(source: Path, workspace: Path) -> Path:
    """Compiles a program offline, against Debian's libraries and those in `workspace/src`."""
    env = {"GOPATH": f"{workspace}:/usr/share/gocode", "GO111MODULE": "off", "CGO_ENABLED": "0"}
    run(program("go"), "build", "-o", workspace / source.stem, source, env=env, timeout=COMPILE_PATIENCE)
    return workspace / source.stem


def eventually(attempt: Callable[[], T]) -> T:
    """Repeats `attempt` until it neither raises nor returns False, and returns its result."""
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            result = attempt()
            assert result is not False, "the condition never held"
            return result
        except Exception:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


_reserved: list[socket.socket] = []


def reserve_port(port: int) -> None:
    """Keeps the kernel from giving a port on 127.0.0.1 to anybody else, even while its server restarts.

    A socket that is bound but never listens refuses connections, and on Linux still lets a server with
    SO_REUSEADDR listen there.
    """
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", port))
        if sys.platform == "linux":
            _reserved.append(holder.dup())


def _own_ports() -> Iterator[int]:
    """Yields ports that no other worker or run of these tests uses. A UDP socket claims each block of them.

    They are below the kernel's ephemeral range, so no connection takes one while its server restarts.
    """
    size = 100
    blocks = range(12_000, 30_000, size)
    for first in random.SystemRandom().sample(blocks, len(blocks)):
        with socket.socket(type=socket.SOCK_DGRAM) as claim:
            try:
                claim.bind(("127.0.0.1", first))
            except OSError:
                continue
            _reserved.append(claim.dup())
        yield from range(first, first + size)


_ports = _own_ports()
_ports_lock = threading.Lock()


def free_port() -> int:
    """Returns an unused port on 127.0.0.1, and never the same one twice."""
    while True:
        with _ports_lock:
            port = next(_ports)
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return port


def write_secret(path: Path, content: str | bytes) -> Path:
    """Creates or replaces, in one step, a file that only its owner can read."""
    draft = path.with_name(f".{path.name}.new")
    draft.touch(mode=0o600)
    draft.write_bytes(content.encode() if isinstance(content, str) else content)
    return draft.replace(path)


class Server:
    """A process that writes its output to a file, and that can be stopped and started again."""

    def __init__(
        self,
        command: Sequence[Argument],
        log_path: Path,
        endpoint: Endpoint | None = None,
        env: Mapping[str, str] | None = None,
    ) -> None:
        self.command = command
        self.log_path = log_path
        self.endpoint = endpoint
        self.env = {**os.environ, **(env or {})}
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Starts the process and waits until its endpoint accepts connections."""
        with self.log_path.open("ab") as log:
            process = subprocess.Popen(
                self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.env
            )
        self.process = process
        eventually(lambda: process.poll() is not None or self._is_listening())
        assert process.poll() is None, f"{self.command} exited with {process.returncode}: {self.log()}"

    def stop(self) -> int:
        """Sends SIGTERM and returns the exit code."""
        assert self.process is not None
        self.process.terminate()
        return self.process.wait(PATIENCE)

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def restart(self) -> None:
        self.stop()
        self.start()

    def log(self) -> str:
        """Returns the output so far, with the lines that one of our programs had queued."""
        eventually(lambda: not self._is_writing_log())
        return self.log_path.read_text(errors="replace")

    def _is_writing_log(self) -> bool:
        """On a busy machine an answer can overtake its line. The log's thread is not asleep then."""
        threads = Path(f"/proc/{self.process.pid}/task").glob("*/stat") if self.process else ()
        return any(re.search(r"\(log\) [RD]", thread.read_text()) for thread in threads)

    def _is_listening(self) -> bool:
        if self.endpoint is None:
            return True
        if isinstance(self.endpoint, Path):
            with socket.socket(socket.AF_UNIX) as probe:
                return probe.connect_ex(str(self.endpoint)) == 0
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.endpoint)) == 0


class Cluster:
    """Three nodes with a threshold of two, a coordinator, an operator, and a client named `client`."""

    def __init__(
        self, path: Path, nodes: int = 3, threshold: int = 2, operators: int = 1, coordinators: int = 1
    ) -> None:
        self.path = path
        self.home = path / "client"
        layout = ("--local", str(nodes), "--threshold", str(threshold), "--coordinators", str(coordinators))
        run(BIN / "quorate", "cluster", "init", *layout, "--operators", str(operators), "--dir", path)
        # These ports are in the ephemeral range.
        configs = "".join(config.read_text() for config in path.glob("*/*.toml"))
        ports = re.findall(r'^\w*listen = "127.0.0.1:(\d+)"', configs, re.MULTILINE)
        assert len(ports) > nodes, configs
        for port in ports:
            reserve_port(int(port))
        self.coordinator = self._server("quorate-coordinator", "coordinator")
        self.nodes = {index: self._server("quorate-node", f"node-{index}") for index in range(1, nodes + 1)}
        self._numbers = itertools.count(1)

    def start(self) -> None:
        for server in (*self.nodes.values(), self.coordinator):
            server.start()
        eventually(self._all_nodes_serve)

    def kill(self) -> None:
        for server in (self.coordinator, *self.nodes.values()):
            server.kill()

    def operator(self, *arguments: Argument) -> bytes:
        """Runs `quorate` as the operator and returns its output."""
        return run(BIN / "quorate", "--home", self.path / "operator-1", *arguments).stdout

    def propose(self, *arguments: Argument) -> bytes:
        """Does `operator` for a command that leaves its order in the inbox or in a file."""
        return run(BIN / "quorate", "--home", self.path / "operator-1", *arguments, code=PENDING).stdout

    def client(self, *arguments: Argument, stdin: bytes = b"") -> bytes:
        """Runs `quorate` with the identity that gateways use and returns its output."""
        return run(BIN / "quorate", "--home", self.home, *arguments, stdin=stdin).stdout

    def create_key(self, purpose: str = "decrypt", name: str | None = None) -> str:
        """Creates a key that is granted to the client and returns its name."""
        name = name or f"{purpose}-{next(self._numbers)}"
        self.operator("key", "create", name, "--purpose", purpose, "--client", "client")
        return name

    def create_hybrid_key(self, purpose: str, name: str | None = None) -> str:
        name = name or f"hybrid-{purpose}-{next(self._numbers)}"
        self.operator("key", "create", name, "--hybrid", "--purpose", purpose, "--client", "client")
        return name

    def create_curve_key(self, curve: str, name: str | None = None) -> str:
        """Creates an ECDSA key with which the client may sign messages, but no digests."""
        name = name or f"{curve}-{next(self._numbers)}"
        self.operator("key", "create", name, "--purpose=sign", f"--suite=ecdsa-{curve}", "--client=client")
        return name

    def give_mandate(self, *options: str, quota: int = 200) -> str:
        """Lets the client manage keys under a new prefix, which it returns."""
        prefix = f"tenant-{next(self._numbers)}/"
        self.operator("mandate", "give", prefix, "--client=client", f"--quota={quota}", *options)
        return prefix

    def grant_digests(self, key: str) -> None:
        self.grant(key, "--operations=sign,sign-digest")

    @contextlib.contextmanager
    def digests_withdrawn(self, key: str) -> Iterator[None]:
        self.grant(key)
        try:
            yield
        finally:
            self.grant_digests(key)

    def rotate(self, key: str) -> None:
        self.operator("key", "rotate", key)

    def refresh(self, key: str) -> None:
        self.operator("share", "refresh", key)

    def grant(self, key: str, *conditions: str) -> None:
        """Replaces the client's grant. `conditions` are options of `quorate key grant`."""
        self.operator("key", "grant", key, "--client", "client", "--afresh", *conditions)

    def log_length(self, index: int) -> int:
        """Returns the number of the newest entry in a node's audit log."""
        tail = self.operator("--output", "json", "audit", "tail", str(index), "-n", "1")
        return int(json.loads(tail)[0]["number"])

    def requests(self, key: str) -> list[dict[str, Any]]:
        """Returns the recent requests for a key from the audit logs of all nodes."""
        tails = (self.operator("--output", "json", "audit", "tail", str(i), "-n", "100") for i in self.nodes)
        entries = (entry for tail in tails for entry in json.loads(tail))
        return [entry for entry in entries if entry["event"] == "request" and entry["key"] == key]

    @contextlib.contextmanager
    def grant_withdrawn(self, key: str) -> Iterator[None]:
        self.operator("key", "ungrant", key, "--client", "client")
        try:
            yield
        finally:
            self.grant(key)

    @contextlib.contextmanager
    def nodes_stopped(self, *indices: int) -> Iterator[None]:
        """Stops nodes, and waits afterwards until they serve again."""
        for index in indices:
            self.nodes[index].stop()
        try:
            yield
        finally:
            for index in indices:
                self.nodes[index].start()
            eventually(self._all_nodes_serve)

    @contextlib.contextmanager
    def coordinator_stopped(self) -> Iterator[None]:
        self.coordinator.stop()
        try:
            yield
        finally:
            self.coordinator.start()
            eventually(self._all_nodes_serve)

    def quorum_lost(self) -> contextlib.AbstractContextManager[None]:
        return self.nodes_stopped(2, 3)

    @contextlib.contextmanager
    def unreachable(self) -> Iterator[None]:
        """Stops the coordinator and all nodes."""
        with self.nodes_stopped(*self.nodes):
            self.coordinator.stop()
            try:
                yield
            finally:
                self.coordinator.start()

    @contextlib.contextmanager
    def silent(self) -> Iterator[None]:
        """Freezes the coordinator and all nodes, whose ports then accept connections and never answer."""
        processes = [server.process for server in (self.coordinator, *self.nodes.values()) if server.process]
        for process in processes:
            process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            for process in processes:
                process.send_signal(signal.SIGCONT)
            eventually(self._all_nodes_serve)

    def rescue(self) -> None:
        """Recovers all keys from the nodes' disks."""
        offers, folder, node = self.path / "offers", self.path / "recovery", BIN / "quorate-node"
        homes = []
        for index, server in self.nodes.items():
            server.stop()
            home = self.path / f"node-{index}"
            homes.append(("--home", home, "--from", home.rename(f"{home}.old")))
            files = ("--kek-file", f"{home}.kek", "--out", offers / f"{index}.qvol")
            run(node, "recovery", "prepare", *homes[-1], *files)
        plan = json.loads(self.propose("--output=json", "recovery", "plan", offers, "--out", folder))
        for options, server in zip(homes, self.nodes.values(), strict=True):
            run(node, "recovery", "deal", folder, *options, "--consent", plan["recovery"])
            server.start()
        self.operator("recovery", "run", folder)
        self.operator("recovery", "confirm", folder, "--yes")

    def _server(self, name: str, home: str) -> Server:
        return Server([BIN / name, "run", "--home", self.path / home], self.path / f"{home}.log")

    def _all_nodes_serve(self) -> bool:
        status = json.loads(self.operator("--output", "json", "cluster", "status"))
        return all(node["state"] == "serving" and not node["quarantine"] for node in status["nodes"])


class Launcher:
    """Starts gateways and other servers. `path` is a private folder for their sockets and files."""

    def __init__(self, cluster: Cluster, path: Path) -> None:
        self.cluster = cluster
        self.path = path
        self.home = cluster.home
        self._servers: list[Server] = []

    def gateway(self, door: str, *arguments: Argument, endpoint: Endpoint) -> Server:
        """Starts `quorate-gateway DOOR` with the client's home. `arguments` must name the endpoint too."""
        command = (BIN / "quorate-gateway", door, "--home", self.home, *arguments)
        # A loaded machine can exceed the default timeout.
        return self.server(*command, "--timeout-ms=30000", endpoint=endpoint)

    def server(self, *command: Argument, endpoint: Endpoint, env: Mapping[str, str] | None = None) -> Server:
        server = Server(command, self.path / f"server-{len(self._servers)}.log", endpoint, env)
        self._servers.append(server)
        server.start()
        return server

    def kill(self) -> None:
        for server in reversed(self._servers):
            server.kill()

    def close(self) -> None:
        self.kill()
        for server in reversed(self._servers):
            # pytest shows this output only if the test has failed.
            print(f"log of {server.command[0]}:\n{server.log()[-3000:]}")


def restart_under_load(server: Server, use: Callable[[], object], workers: int = 3) -> None:
    """Restarts a server while threads call `use`: first after SIGTERM, then after SIGKILL.

    Calls may fail meanwhile, but each thread must succeed again after each restart. An AssertionError from
    `use` stands for a wrong result, and fails the test.
    """
    finished = threading.Event()
    successes = [0] * workers

    def work(worker: int) -> None:
        while not finished.is_set():
            try:
                use()
                successes[worker] += 1
            except AssertionError:
                finished.set()
                raise
            except Exception:
                finished.wait(0.05)

    def await_progress() -> None:
        # The first success may belong to a call that the previous process answered.
        goals = [count + 2 for count in successes]
        eventually(lambda: finished.is_set() or all(successes[i] >= goals[i] for i in range(workers)))

    use()
    with ThreadPoolExecutor(workers) as pool:
        threads = [pool.submit(work, worker) for worker in range(workers)]
        try:
            await_progress()
            assert server.stop() == 0, server.log()
            server.start()
            await_progress()
            server.kill()
            server.start()
            await_progress()
        finally:
            finished.set()
        for thread in threads:
            thread.result()
