"""`quorate dev --temporary` serves a test, and leaves nothing behind, however that test ends."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness import BIN, COMPILE_PATIENCE, PATIENCE, ROOT, Argument, eventually, program, run
from manual import blocks

DEV = (BIN / "quorate", "dev", "--temporary", "--output=json", "--nodes=3", "--threshold=2", "--api")

Process = subprocess.Popen[bytes]


@contextlib.contextmanager
def started(tmp_path: Path, *command: Argument, stdin: int = subprocess.PIPE) -> Iterator[Process]:
    env = {**os.environ, "TMPDIR": str(tmp_path), "QUORATE_HOME": str(tmp_path / "unused")}
    with subprocess.Popen(command, stdin=stdin, stdout=subprocess.PIPE, env=env, process_group=0) as process:
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def ready(process: Process) -> Any:
    assert process.stdout is not None
    return json.loads(process.stdout.readline())


def listening(cluster: Any) -> list[bool]:
    """Returns whether the gateway and each server accept connections."""
    servers = [server["address"] for server in cluster["nodes"] + cluster["coordinators"]]
    found = []
    for address in (cluster["api"], *servers):
        with socket.socket() as probe:
            found.append(probe.connect_ex(("127.0.0.1", int(address.removeprefix("127.0.0.1:")))) == 0)
    return found


def has_processes(group: int) -> bool:
    """Returns whether a process group has members that are not zombies."""
    for path in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            state, _, own = path.read_text().rsplit(") ", 1)[1].split()[:3]
            if int(own) == group and state != "Z":
                return True
    return False


def test_clusters_run_side_by_side_until_stdin_closes(tmp_path: Path) -> None:
    with started(tmp_path, *DEV, "--mandate=test/") as first, started(tmp_path, *DEV) as second:
        one, other = ready(first), ready(second)
        assert (one["mandate"], other["mandate"]) == ("test/", None)
        assert one["fingerprint"] != other["fingerprint"]
        assert listening(one) == listening(other) == [True] * 6
        assert Path(one["dir"]).stat().st_mode & 0o777 == 0o700
        assert all(Path(node["home"]).is_dir() for node in one["nodes"] + one["coordinators"])
        run(program("curl"), "-sSf", f"{one['api']}/v1/create-key", "-d", '{"key":"test/a","purpose":"wrap"}')
        assert b"test/a" in run(BIN / "quorate", "--home", one["operator"], "key", "list").stdout
        assert run(BIN / "quorate", "--home", other["client"], "encrypt", "--key=demo").stdout
        for process in (first, second):
            assert process.communicate(timeout=PATIENCE) == (b"", None)
            assert process.returncode == 0 and not has_processes(process.pid)
    assert list(tmp_path.iterdir()) == []


def test_cluster_ends_with_its_parent(tmp_path: Path) -> None:
    with started(tmp_path, "sh", "-c", '"$@" & wait', "sh", *DEV, stdin=subprocess.DEVNULL) as parent:
        assert all(listening(ready(parent)))
        parent.kill()
        eventually(lambda: not has_processes(parent.pid))
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("send", "number", "directories"), [(os.killpg, signal.SIGHUP, 0), (os.kill, signal.SIGKILL, 1)]
)
def test_signal_ends_the_gateway_too(
    tmp_path: Path, send: Callable[[int, int], None], number: int, directories: int
) -> None:
    # `nohup` around the tests would make the cluster ignore SIGHUP.
    with started(tmp_path, "env", "--default-signal", *DEV) as process:
        assert all(listening(ready(process)))
        send(process.pid, number)
        eventually(lambda: not has_processes(process.pid))
    assert len(list(tmp_path.iterdir())) == directories


def test_failed_start_leaves_nothing(tmp_path: Path) -> None:
    alone, scratch = shutil.copy(BIN / "quorate", tmp_path), tmp_path / "scratch"
    scratch.mkdir()
    result = run(alone, *DEV[1:], env={"TMPDIR": str(scratch), "PATH": str(scratch)}, check=False)
    assert (result.returncode, result.stdout) == (1, b"")
    assert "quorate-gateway did not start" in json.loads(result.stderr.splitlines()[-1])["error"]["message"]
    assert list(scratch.iterdir()) == []


@pytest.mark.large
def test_manuals_go_test_passes(tmp_path: Path) -> None:
    [source] = blocks((ROOT / "docs/guides/testing.md").read_text(), "go")
    (tmp_path / "app_test.go").write_text(source)
    env = {"GO111MODULE": "off", "CGO_ENABLED": "0"}
    assert run(program("gofmt"), "-l", tmp_path).stdout == b""
    result = run(program("go"), "test", "-v", "-vet=all", cwd=tmp_path, env=env, timeout=COMPILE_PATIENCE)
    assert b"--- PASS: TestEncrypt" in result.stdout
