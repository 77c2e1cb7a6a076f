"""Two coordinators behind one address, and behind a proxy that routes by TLS server name."""

from __future__ import annotations

import base64
import contextlib
import itertools
import re
import shutil
import socket
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import requests

from harness import BIN, PATIENCE, Cluster, Launcher, eventually, free_port, run


@contextlib.contextmanager
def proxy(choose: Callable[[bytes], int | None]) -> Iterator[int]:
    """Passes each connection to the port that `choose` returns for its first bytes, or else closes it."""

    def pump(source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(65_536):
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)

    def relay(caller: socket.socket) -> None:
        with caller, contextlib.suppress(OSError):
            header = caller.recv(5, socket.MSG_WAITALL)
            hello = header + caller.recv(int.from_bytes(header[3:], "big"), socket.MSG_WAITALL)
            if port := choose(hello):
                with socket.create_connection(("127.0.0.1", port)) as server:
                    server.sendall(hello)
                    threading.Thread(target=pump, args=(caller, server), daemon=True).start()
                    pump(server, caller)

    def accept() -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=relay, args=(listener.accept()[0],), daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield listener.getsockname()[1]
        listener.shutdown(socket.SHUT_RDWR)


@contextlib.contextmanager
def balancer(*ports: int) -> Iterator[str]:
    """Yields the option for an address that leads to these ports in turn."""
    turns = itertools.cycle(ports)
    with proxy(lambda _: next(turns)) as port:
        yield f"--coordinator=127.0.0.1:{port}"


class Pair(Cluster):
    """A cluster with two coordinators, whose ports are `first` and `second`."""

    def __init__(self, path: Path) -> None:
        super().__init__(path, coordinators=2)
        self.spare = self._server("quorate-coordinator", "coordinator-2")
        configs = [
            (path / home / "coordinator.toml").read_text() for home in ("coordinator", "coordinator-2")
        ]
        self.first, self.second = (int(re.findall(r'(?m)^listen = ".*:(\d+)"', text)[0]) for text in configs)


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    cluster = Pair(tmp_path_factory.mktemp("pair") / "cluster")
    try:
        cluster.spare.start()
        cluster.start()
        eventually(lambda: cluster.operator("--coordinator=coordinator-2", "cluster", "status"))
        yield cluster
    finally:
        cluster.spare.kill()
        cluster.kill()


@pytest.fixture(scope="module")
def cluster(pair: Pair) -> Pair:
    """Replaces the shared cluster, for the fixture `launch`."""
    return pair


def round_trip(cluster: Cluster, key: str, address: str) -> None:
    sealed = cluster.client(address, "encrypt", "--key", key, stdin=b"hello")
    assert cluster.client(address, "decrypt", stdin=sealed) == b"hello"


def test_one_address_serves_clients_and_operators(pair: Pair) -> None:
    with balancer(pair.first, pair.second) as address:
        pair.operator(address, "key", "create", "data", "--purpose=decrypt", "--client=client")
        pair.operator(address, "key", "create", "release", "--purpose=sign", "--client=client")
        pair.operator(address, "share", "refresh", "data")
        for _ in range(3):
            round_trip(pair, "data", address)
            assert pair.client(address, "sign", "--key=release", stdin=b"hello")
    # Orders prefer the first coordinator, which this address never leads to.
    with balancer(pair.second) as address:
        pair.operator(address, "share", "refresh", "data")


def test_proxy_routes_by_server_name(pair: Pair) -> None:
    key = pair.create_key()
    with proxy(lambda hello: pair.second if b"localhost" in hello else None) as port:
        round_trip(pair, key, f"--coordinator=localhost:{port}")
        nameless = (BIN / "quorate", "--home", pair.home, f"--coordinator=127.0.0.1:{port}", "key", "list")
        assert b"a proxy without a server for this name" in run(*nameless, check=False).stderr


def test_removed_coordinator_is_passed_by(pair: Pair, launch: Launcher) -> None:
    """This test comes last, since it changes the roster."""
    key = pair.create_key()
    sealed = base64.b64encode(pair.client("encrypt", "--key", key, stdin=b"hello")).decode()
    port = free_port()
    launch.home = shutil.copytree(pair.home, launch.path / "home")

    def decrypt() -> None:
        url = f"http://127.0.0.1:{port}/v1/decrypt"
        requests.post(url, json={"ciphertext": sealed}, timeout=PATIENCE).raise_for_status()

    # The gateway's connection is to the coordinator that leaves.
    with balancer(pair.second, pair.first) as address:
        launch.gateway(
            "api",
            address,
            "--allow-anonymous",
            "--refresh-ms=60000",
            f"--listen=127.0.0.1:{port}",
            endpoint=port,
        )
        eventually(decrypt)
        pair.operator("cluster", "coordinator", "remove", "coordinator-2", "--yes")
        decrypt()
        launch.kill()
    # This client still has the roster that names both.
    with balancer(pair.second, pair.first) as address:
        for _ in range(2):
            round_trip(pair, key, address)
    with balancer(pair.second, pair.second, pair.second, pair.first) as address:
        round_trip(pair, key, address)
    with balancer(pair.second) as address:
        refused = run(BIN / "quorate", "--home", pair.home, address, "key", "list", check=False)
    assert b"lead only to coordinators of the roster" in refused.stderr, refused
