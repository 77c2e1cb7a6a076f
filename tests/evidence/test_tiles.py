"""Archives of audit logs: Go's sumdb verifies ours, we verify Go's, and a node keeps its budget."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from harness import BIN, ROOT, Argument, Cluster, eventually, program, run

VERIFICATION = 5


def oracle(*arguments: Argument) -> str:
    return run(program("tlog-oracle"), *arguments).stdout.decode().strip()


def archive(cluster: Cluster, *arguments: Argument) -> list[dict[str, Any]]:
    return json.loads(cluster.operator("--output", "json", "audit", "archive", *arguments))["logs"]


def attempt(home: Path, *arguments: Argument) -> subprocess.CompletedProcess[bytes]:
    return run(BIN / "quorate", "--home", home, "audit", "archive", *arguments, check=False)


def use(cluster: Cluster, key: str, seconds: int = 1) -> None:
    cluster.client("bench", "decrypt", "--key", key, "--rate", "300", "--seconds", str(seconds))


def size(cluster: Cluster, node: int) -> int:
    return json.loads(cluster.operator("--output", "json", "audit", "tail", str(node)))[-1]["number"] + 1


def grow(cluster: Cluster, key: str, entries: int) -> None:
    """Adds at least so many entries to the logs of nodes 1 and 2."""
    goals = {node: size(cluster, node) + entries for node in (1, 2)}
    with cluster.nodes_stopped(3):
        for node, goal in goals.items():
            # Each step has its own deadline, so the test demands no speed.
            while (reached := size(cluster, node)) < goal:
                eventually(lambda n=node, old=reached: use(cluster, key) or size(cluster, n) > old)


@pytest.fixture(scope="module")
def key(cluster: Cluster) -> str:
    return cluster.create_key()


def test_pinned_proofs_are_those_of_go() -> None:
    assert oracle("proofs", "70") in (ROOT / "crates/quorate-audit/tests/tree.rs").read_text()


@pytest.mark.parametrize("entries", [1, 256, 257, 70_000])
def test_we_verify_logs_of_go(tmp_path: Path, entries: int) -> None:
    vkey = oracle("create", tmp_path, str(entries))
    result = attempt(tmp_path / "no-home", tmp_path, "--verify", "--log-key", vkey, "--output", "json")
    assert result.returncode == 0, result.stderr
    assert json.loads(result.stdout)["logs"][0]["size"] == entries


def test_each_changed_or_missing_file_is_named(tmp_path: Path) -> None:
    vkey = oracle("create", tmp_path, "300")

    def refusal() -> str:
        result = attempt(tmp_path / "no-home", tmp_path, "--verify", "--log-key", vkey)
        assert result.returncode == VERIFICATION, result.stderr
        return result.stderr.decode()

    files = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert len(files) == 6
    for path in files:
        whole, name = path.read_bytes(), str(path.relative_to(tmp_path))
        for changed in (whole[:2] + bytes([whole[2] ^ 1]) + whole[3:], whole[:-1], whole + b"\0\0"):
            path.write_bytes(changed)
            assert name in refusal()
        path.unlink()
        assert name in refusal()
        path.write_bytes(whole)

    # Two entries change places, and so do their hashes: only the signed root shows that.
    for name, width in (("tile/entries/001.p/44", 5), ("tile/0/001.p/44", 32)):
        whole = (tmp_path / name).read_bytes()
        (tmp_path / name).write_bytes(whole[width : 2 * width] + whole[:width] + whole[2 * width :])
    assert "not those that it covers" in refusal()


def test_go_verifies_our_growing_archive(cluster: Cluster, key: str, tmp_path: Path) -> None:
    before = archive(cluster, tmp_path)
    for log in before:
        shutil.copy(Path(log["folder"], "checkpoint"), tmp_path / log["name"])
    grow(cluster, key, 300)
    for old, log in zip(before, archive(cluster, tmp_path), strict=True):
        assert log["added"] == log["size"] - old["size"] > 0
        assert oracle("verify", log["folder"], log["log_key"], tmp_path / log["name"]) == str(log["size"])
    assert not Path(before[0]["folder"], "tile/entries/000.p").exists()
    with cluster.coordinator_stopped():
        assert len(archive(cluster, tmp_path, "--verify")) == 3
    # A copy of a growing archive can have a checkpoint whose partial tiles are gone.
    shutil.copy(tmp_path / before[0]["name"], Path(before[0]["folder"], "checkpoint"))
    assert archive(cluster, tmp_path, "1", "--verify")[0]["size"] == before[0]["size"]
    assert b"shown to operators" in attempt(cluster.home, tmp_path).stderr


def test_entries_leave_nodes_only_once_archived(cluster: Cluster, key: str, tmp_path: Path) -> None:
    places = {1: tmp_path / "mount", 2: tmp_path / "bucket" / "logs"}
    destinations = {
        1: f'folder = "{places[1]}"',
        2: f'command = ["cp", "-R", ".", "{places[2]}"]\nlocation = "{places[2]}"',
    }
    with cluster.nodes_stopped(1, 2):
        for node, destination in destinations.items():
            settings = f"{destination}\nbudget_mib = 1\ninterval_seconds = 1\n"
            (cluster.path / f"node-{node}/archive.toml").write_text(settings)
    grow(cluster, key, 3000)
    for node in places:
        segments = cluster.path / f"node-{node}/store/audit"
        while sum(path.stat().st_size for path in segments.iterdir()) <= 1 << 20:
            assert (segments / f"audit-{0:020}").exists()
            grow(cluster, key, 500)

    for node, place in places.items():
        server = cluster.nodes[node]
        oldest = cluster.path / f"node-{node}/store/audit/audit-{0:020}"
        eventually(lambda server=server: "was not archived" in server.log())
        assert oldest.exists()
        place.mkdir(parents=True, exist_ok=True)
        eventually(lambda server=server: "removed archived entries" in server.log())
        assert not oldest.exists()
        with cluster.nodes_stopped(node):
            [log] = archive(cluster, place, str(node), "--verify")
            assert int(oracle("verify", log["folder"], log["log_key"])) > 3000

            kept = shutil.copytree(place, tmp_path / f"kept-{node}")
        # A new reader is sent to the archive, and can continue from a copy of it.
        told = attempt(cluster.path / "operator-1", tmp_path / "late", str(node)).stderr.decode()
        assert re.search(rf"entries before \d+ .*{re.escape(log['folder'])}", told), told
        assert archive(cluster, kept, str(node))[0]["added"] > 0

    # An empty mount point must not pass for the archive.
    with cluster.nodes_stopped(1):
        places[1].rename(tmp_path / "unmounted")
        places[1].mkdir()
    eventually(lambda: "mount or restore" in cluster.nodes[1].log())


def test_archive_refuses_rewound_and_forked_logs(cluster: Cluster, tmp_path: Path) -> None:
    """Leaves node 3 in quarantine, so it comes last."""
    node, store = cluster.nodes[3], cluster.path / "node-3/store"
    with cluster.nodes_stopped(3):
        image = shutil.copytree(store, tmp_path / "image")
    with cluster.nodes_stopped(3):
        pass
    [log] = archive(cluster, tmp_path, "3")
    signed = Path(log["folder"], "checkpoint").read_bytes()
    # Without its peers, the node logs no alarm: each start adds exactly one entry.
    for server in cluster.nodes.values():
        server.stop()
    shutil.rmtree(store)
    shutil.copytree(image, store)
    for finding in (b"node-3: the log was rewound", b"node-3: the log was forked"):
        node.start()
        eventually(lambda: size(cluster, 3))
        result = attempt(cluster.path / "operator-1", tmp_path, "3")
        assert (result.returncode, finding in result.stderr) == (VERIFICATION, True), result.stderr
        node.stop()
    assert Path(log["folder"], "checkpoint").read_bytes() == signed
