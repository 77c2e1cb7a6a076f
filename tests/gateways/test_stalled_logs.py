"""Servers whose stdout and stderr are a full pipe that nobody reads, as when a log driver stalls."""

from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import requests

from harness import BIN, PATIENCE, Cluster, Launcher, Server, eventually, free_port, run, write_secret


class Pipe:
    """A named pipe that is full until the test reads it."""

    def __init__(self, path: Path) -> None:
        os.mkfifo(path)
        self.path, self.text = path, b""
        self.descriptor = os.open(path, os.O_RDWR | os.O_NONBLOCK)
        self.fill()

    def fill(self) -> None:
        for size in (4096, 1):
            with contextlib.suppress(BlockingIOError):
                while True:
                    os.write(self.descriptor, b"\n" * size)

    def read_report(self) -> str:
        """Reads until a line reports dropped ones, and returns it."""

        def find() -> str:
            with contextlib.suppress(BlockingIOError):
                self.text += os.read(self.descriptor, 1 << 20)
            report: bytes = re.findall(rb"(?m)^.*log lines were dropped.*\n", self.text)[0]
            return report.decode()

        return eventually(find)


@pytest.fixture
def pipe(tmp_path: Path) -> Iterator[Pipe]:
    full = Pipe(tmp_path / "pipe")
    yield full
    os.close(full.descriptor)


@pytest.fixture
def own_cluster(tmp_path: Path) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path / "own")
    yield cluster
    cluster.kill()


def dropped(port: int) -> int:
    text = requests.get(f"http://127.0.0.1:{port}/metrics", timeout=PATIENCE).text
    return int(re.findall(r"log_lines_dropped_total (\d+)", text)[0])


def overflow(ports: list[int], call: Callable[[], object]) -> None:
    """Repeats a call, which must succeed each time, until all these servers have dropped lines."""
    for _ in range(2000):
        call()
        if all(dropped(port) for port in ports):
            return
    raise AssertionError("no line was dropped")


def test_gateway_serves_counts_and_stops(cluster: Cluster, pipe: Pipe) -> None:
    key, port, metrics = cluster.create_key(), free_port(), free_port()
    listen = (f"--listen=127.0.0.1:{port}", "--allow-anonymous", f"--metrics-listen=127.0.0.1:{metrics}")
    command = (BIN / "quorate-gateway", "api", "--home", cluster.home, *listen, "--timeout-ms=30000")
    gateway = Server((*command, "--log-filter=trace", "--log-format=json"), pipe.path, metrics)

    def call(method: str, body: object) -> object:
        response = requests.post(f"http://127.0.0.1:{port}/v1/{method}", json=body, timeout=PATIENCE)
        response.raise_for_status()
        return response.json()["ciphertext" if method == "encrypt" else "plaintext"]

    try:
        gateway.start()
        sealed = eventually(lambda: call("encrypt", {"key": key, "plaintext": "aGk="}))
        overflow([metrics], lambda: call("decrypt", {"ciphertext": sealed}))
        report = json.loads(pipe.read_report())
        assert report["level"] == "WARN" and 0 < report["fields"]["lines"] <= dropped(metrics)
        pipe.fill()
        assert gateway.stop() == 0
    finally:
        gateway.kill()


def test_node_and_coordinator_serve_and_keep_the_audit_log(own_cluster: Cluster, pipe: Pipe) -> None:
    cluster, ports = own_cluster, [free_port(), free_port()]
    for file, settings in [
        ("node-1/node.toml", f'log_filter = "trace"\nmetrics_listen = "127.0.0.1:{ports[0]}"\n'),
        ("coordinator/coordinator.toml", f'metrics = "127.0.0.1:{ports[1]}"\n'),
    ]:
        (cluster.path / file).write_text(settings + (cluster.path / file).read_text())
    cluster.coordinator.env["RUST_LOG"] = "trace"
    cluster.nodes[1].log_path = cluster.coordinator.log_path = pipe.path
    cluster.start()
    key = cluster.create_key()
    sealed = cluster.client("encrypt", "--key", key, stdin=b"hello")
    cluster.refresh(key)
    # From here on, each request needs the node whose log has stalled.
    cluster.nodes[3].kill()
    overflow(ports, lambda: cluster.client("decrypt", stdin=sealed))
    logged = cluster.log_length(1)
    assert cluster.client("decrypt", stdin=sealed) == b"hello"
    assert cluster.log_length(1) > logged
    assert (cluster.nodes[1].stop(), cluster.coordinator.stop()) == (0, 0)


def test_issuer_starts_and_stops(launch: Launcher, cluster: Cluster, pipe: Pipe) -> None:
    port = free_port()
    provider = f'[[provider]]\nissuer = "https://127.0.0.1:{free_port()}"\n'
    rule = '[[provider.rule]]\naudience = "quorate"\nclaims = { sub = "job" }\ngroup = "jobs"\n'
    rules = write_secret(launch.path / "rules.toml", provider + rule)
    command = (BIN / "quorate", "--home", cluster.home, "issuer")
    # A server that fails at its start would leave its reason in the pipe.
    run(*command, "check", rules)
    issuer = Server((*command, "serve", rules, f"--listen=127.0.0.1:{port}"), pipe.path, port)
    try:
        issuer.start()
        assert issuer.stop() == 0
    finally:
        issuer.kill()


def test_failed_start_keeps_its_exit_code(cluster: Cluster, pipe: Pipe) -> None:
    command = (BIN / "quorate-gateway", "api", "--home", cluster.home)
    with pipe.path.open("ab") as full:
        assert subprocess.run(command, stderr=full, timeout=PATIENCE).returncode == 78
