"""Servers made with --founder join a cluster that exists, as docs/recover/runbooks.md says."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness import BIN, Cluster, Server, eventually, free_port, run

# The public key of RFC 8032's first test vector.
STRANGER = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster of this file's own, since its roster changes."""
    cluster = Cluster(tmp_path_factory.mktemp("joining"))
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.kill()


class Newcomer(Server):
    def __init__(self, cluster: Cluster, kind: str, name: str, founder: str | None = None) -> None:
        shown = json.loads(cluster.operator("--output=json", "cluster", "show"))
        self.home, self.port = cluster.path / name, free_port()
        self.card = self.home / f"{kind}.card"
        self.roster = cluster.path / "operator-1/roster.json"
        program = BIN / f"quorate-{kind}"
        options = [f"--name={name}", f"--endpoint=127.0.0.1:{self.port}", f"--listen=127.0.0.1:{self.port}"]
        options += ["--provider=Nordlys", "--home-jurisdiction=NO", "--location=NO"] * (kind == "node")
        options += [f"--kek-file={self.home}.kek"] * (kind == "node")
        founder = founder or shown["operators"][0]["key"]
        run(program, "init", "--home", self.home, f"--founder={founder}", *options)
        super().__init__([program, "run", "--home", self.home], cluster.path / f"{name}.log")

    def __enter__(self) -> Newcomer:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def take_roster(self) -> Path:
        return Path(shutil.copy(self.roster, self.home))

    def await_log(self, text: str) -> None:
        eventually(lambda: text in self.log())


def test_waiting_node_joins_by_its_roster_file(cluster: Cluster) -> None:
    ciphertext = cluster.client("encrypt", "--key", cluster.create_key(), stdin=b"hello")
    cluster.nodes[3].kill()
    node = cluster.nodes[3] = Newcomer(cluster, "node", "node-3b")
    node.start()
    node.await_log("waiting for the cluster's bundle")
    cluster.operator("cluster", "replace", "3", "--node-file", node.card)
    node.take_roster()
    node.await_log("joined the cluster")
    # The end of this block waits for all nodes, and shows that the new one starts again.
    with cluster.nodes_stopped(3):
        pass
    cluster.operator("cluster", "apply")
    with cluster.nodes_stopped(1):
        assert cluster.client("decrypt", stdin=ciphertext) == b"hello"


def test_waiting_coordinator_joins_by_its_roster_file(cluster: Cluster) -> None:
    with Newcomer(cluster, "coordinator", "coordinator-2") as coordinator:
        coordinator.start()
        coordinator.await_log("waiting for the cluster's bundle")
        cluster.operator("cluster", "coordinator", "add", "--coordinator-file", coordinator.card)
        coordinator.take_roster()
        eventually(lambda: cluster.operator(f"--coordinator=127.0.0.1:{coordinator.port}", "key", "list"))

        # Earlier releases took a roster file whoever the founders were, and their homes must start.
        eventually((coordinator.home / "share-proofs").exists)
        (coordinator.home / "founders").write_text(STRANGER)
        coordinator.restart()
        eventually(lambda: coordinator.log().count("the coordinator serves") == 2)


@pytest.mark.parametrize(("kind", "add"), [("node", ["add"]), ("coordinator", ["coordinator", "add"])])
def test_roster_file_needs_the_founders_signatures(cluster: Cluster, kind: str, add: list[str]) -> None:
    with Newcomer(cluster, kind, f"{kind}-9", STRANGER) as server:
        cluster.operator("cluster", *add, f"--{kind}-file", server.card)
        server.take_roster()
        server.start()
        server.await_log("this is another cluster")
        assert not (server.home / "store").exists()
