"""The native engine in daemons, servers and green threads, against a real cluster."""

from __future__ import annotations

import http.client
import os
import signal
import socket
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest
from real import RealCluster, needs_programs
from test_memberships import SAID

from quorate.memberships import TITLE
from quorate.wire import armor

pytestmark = [needs_programs, pytest.mark.parametrize("engine", ["native"], indirect=True)]
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can change its user")
NOBODY = 65534

START = """
import os, signal, sys, time, quorate
client = quorate.Client.open(sys.argv[1], timeout=60)
sealed = client.encrypt("demo", b"hello")
assert client.decrypt(sealed) == b"hello"

def fork():
    if child := os.fork():
        os._exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))

def error(call, *arguments):
    try:
        call(*arguments)
    except quorate.QuorateError as error:
        return f"{type(error).__name__}: {error}"
"""


def run(home: Path, program: str, first: str = "") -> str:
    """Runs a program that has a `client` and a `sealed` text, and returns its warnings."""
    command = [sys.executable, "-Wignore", "-c", first + START + textwrap.dedent(program), home]
    out = subprocess.run(command, capture_output=True, text=True, timeout=300, cwd=home.parent)
    assert out.returncode == 0, out.stderr
    return out.stderr


@pytest.mark.parametrize("before", ["fork()", "pass", "client.close()"])
def test_daemon_closes_descriptors_and_keeps_its_files(home: Path, before: str) -> None:
    program = f"""
        for count, last in (0, 4096), (20, 4096), (20, 64):
            {before}
            os.closerange(3, last)
            files = [os.open(f"{{n}}.log", os.O_CREAT | os.O_RDWR) for n in range(count)]
            assert client.decrypt(sealed) == b"hello"
            assert quorate.Client.open(sys.argv[1], timeout=60).decrypt(sealed) == b"hello"
            for n, file in enumerate(files):
                assert os.path.samestat(os.fstat(file), os.stat(f"{{n}}.log"))
                assert os.fstat(file).st_size == 0
    """
    assert run(home, program) == ""


def test_earlier_fork_hook_can_use_a_client(home: Path) -> None:
    first = "import os; os.register_at_fork(after_in_parent=lambda: opened.append(client.decrypt(sealed)))"
    program = """
        opened = []
        if os.fork() == 0:
            os._exit(0)
        assert opened == [b"hello"]
    """
    assert run(home, program, first) == ""


def test_lost_threads_wake_without_harm(home: Path) -> None:
    program = """
        os.closerange(3, 4096)
        os.setgid(os.getgid())  # the C library interrupts every thread, so the poller is used again
        assert client.decrypt(sealed) == b"hello"
    """
    assert run(home, program) == ""


def test_daemon_with_reused_descriptors_gets_an_error(home: Path) -> None:
    program = """
        claiming = client.with_claims({"user": "ada"})
        holder = client.mandated()
        fork()
        os.closerange(3, 4096)
        files = [os.open(os.devnull, os.O_RDONLY) for _ in range(600)]
        del os.environ["QUORATE_ENGINE"]
        for call in client.decrypt, claiming.decrypt:
            assert error(call, sealed).startswith("EngineError: the engine's threads cannot start")
        assert error(holder.rotate, "demo").startswith("EngineError")
        assert error(quorate.Client.open, sys.argv[1]).startswith("EngineError")
    """
    assert run(home, program) == ""


def test_child_starts_under_a_lower_limit(home: Path) -> None:
    program = """
        import resource
        fork()
        resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64))
        assert client.decrypt(sealed) == b"hello"
    """
    assert run(home, program) == ""


def test_engine_takes_no_blocked_signal(home: Path) -> None:
    program = """
        assert signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM}) == set()
        os.kill(os.getpid(), signal.SIGTERM)
        assert client.decrypt(sealed) == b"hello"
        assert signal.sigpending() == {signal.SIGTERM}
    """
    assert run(home, program) == ""


def test_renewal_runs_with_ordinary_signals(home: Path) -> None:
    script, config = home / "renew.py", home / "quorate.toml"
    check = "import signal; assert not signal.pthread_sigmask(signal.SIG_BLOCK, ())"
    script.write_text(f"{check}; print({armor(TITLE, SAID.data)!r})")
    config.write_text(f"renew = {[sys.executable, str(script)]}\n{config.read_text()}")
    assert run(home, "", first="import signal; signal.signal(signal.SIGCHLD, signal.SIG_IGN)") == ""
    assert (home / "memberships" / SAID.group).exists()


@pytest.mark.parametrize(
    "patch",
    [
        "import gevent as green, gevent.monkey; green.monkey.patch_all(); join = lambda g: g.get()",
        "import eventlet as green; green.monkey_patch(); join = lambda g: g.wait()",
    ],
    ids=["gevent", "eventlet"],
)
def test_greenlets_run_beside_stalled_calls(cluster: RealCluster, home: Path, patch: str) -> None:
    coordinator = cluster.running["coordinator"]
    program = f"""
        texts = [bytes([n]) for n in range(12)]
        batch, _ = client.encrypt_batch("demo", texts)
        os.kill({coordinator.pid}, signal.SIGSTOP)
        files = len(os.listdir("/dev/fd"))
        first, *calls = [green.spawn(client.decrypt, one) for one in [sealed, *batch]]
        with green.Timeout(0.1, False):
            green.sleep(0)
            client.decrypt(sealed)
            sys.exit("the timeout has not ended the call")
        assert len(os.listdir("/dev/fd")) < files + len(calls)
        first.kill()  # it watches the bell for the others
        os.kill({coordinator.pid}, signal.SIGCONT)
        assert [join(call) for call in calls] == texts
        os.environ["QUORATE_ENGINE"] = "pure"
        assert quorate.Client.open(sys.argv[1], timeout=60).decrypt(sealed) == b"hello"
    """
    try:
        run(home, program, first=patch)
    finally:
        coordinator.send_signal(signal.SIGCONT)


@pytest.mark.parametrize("worker", ["sync", "gevent"])
def test_gunicorn_preloads_and_changes_its_user(home: Path, worker: str) -> None:
    """Without root, the workers keep their user."""
    application = f"""
        # The workers' user may be unable to read the interpreter's own files.
        import encodings.idna, encodings.latin_1, quorate
        client = quorate.Client.open({str(home)!r}, timeout=60)
        sealed = client.encrypt("demo", b"hello")

        def application(environ, start_response):
            start_response("200 OK", [])
            return [client.decrypt(sealed), client.decrypt(client.encrypt("vault", b" world"))]
    """
    (home.parent / "app.py").write_text(textwrap.dedent(application))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        command = [sys.executable, "-m", "gunicorn", "--preload", f"--user={os.geteuid() or NOBODY}", "app"]
        command += [f"--bind=fd://{listener.fileno()}", "-k", worker, "--timeout=0", "--no-control-socket"]
        server = subprocess.Popen(command, cwd=home.parent, pass_fds=[listener.fileno()])
        connection = http.client.HTTPConnection(*listener.getsockname(), timeout=300)
    try:
        connection.request("GET", "/")
        assert connection.getresponse().read() == b"hello world"
    finally:
        connection.close()
        server.terminate()
        server.wait()


@needs_root
@pytest.mark.parametrize("before", ["fork()", "pass"])
def test_pins_and_journals_outlast_the_user(home: Path, before: str) -> None:
    (home / "pins/ids@1").write_text("damaged")
    (home / "pins/vault@9").write_text("damaged")
    program = f"""
        os.mkdir(sys.argv[1] + "/journal")
        journaling = quorate.Client.open(sys.argv[1], timeout=60)
        {before}
        os.setuid({NOBODY})
        assert client.decrypt(sealed) == b"hello"
        client.verify("release", b"m", client.sign("release", b"m"))
        assert "ids@1" in error(client.key, "ids")
        assert error(client.key, "vault"), "version 1 is a rollback"
        assert "journal cannot be written" in error(journaling.decrypt, sealed)
    """
    assert "using the pins that this process could read earlier" in run(home, program)


def test_child_needs_no_settings_file(home: Path) -> None:
    program = """
        os.remove(sys.argv[1] + "/quorate.toml")
        fork()
        assert client.decrypt(sealed) == b"hello"
    """
    assert "using the home as it was read earlier" in run(home, program)
