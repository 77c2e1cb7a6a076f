"""Alarms of `quorate audit watch` and `export` against faulty receivers, and the alert rules."""

from __future__ import annotations

import base64
import hashlib
import json
import os
import select
import shutil
import struct
import subprocess
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.mldsa import MLDSA44PrivateKey

from harness import BIN, PATIENCE, ROOT, Cluster, Launcher, Server, eventually, free_port, program, run

Response = tuple[int, dict[str, str], bytes]
TAKEN: Response = (200, {}, b"")


class Webhook(ThreadingHTTPServer):
    """Answers each body as `judge` says, and keeps those that it takes."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://localhost:{self.server_port}/"
        self.judge: Callable[[bytes], Response] = lambda _: TAKEN
        self.arrivals: list[tuple[float, bytes]] = []
        self.taken: list[bytes] = []

    def events(self) -> list[dict[str, Any]]:
        return [event for body in self.taken for event in json.loads(body)["events"]]

    def await_text(self, text: str) -> None:
        eventually(lambda: any(text.encode() in body for body in self.taken))


class _Handler(BaseHTTPRequestHandler):
    server: Webhook

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"]))
        self.server.arrivals.append((time.monotonic(), body))
        status, headers, answer = self.server.judge(body)
        if status == 200:
            self.server.taken.append(body)
        self.send_response(status)
        for name, value in {**headers, "content-length": str(len(answer))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(answer)


@pytest.fixture
def webhook() -> Iterator[Webhook]:
    with Webhook() as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def key(cluster: Cluster) -> str:
    """A key with three uses, of which the second has hostile text."""
    name = cluster.create_key("derive")
    for case in ("first", "poison\u202e\u200b", "last"):
        cluster.client("derive", "--key", name, "--key-version=1", "--context", f"case={case}", stdin=b"x")
    return name


def command(cluster: Cluster, home: str = "client") -> tuple[str | Path, ...]:
    return (BIN / "quorate", "--home", cluster.path / home)


def watch(launch: Launcher, key: str, *options: str | Path, home: str = "client") -> Server:
    """Starts a watch whose endpoint serves its metrics."""
    port = free_port()
    own = ["--client=client"] if home == "client" else []
    arguments = ("--key", key, *own, "--since=1d", "--interval=0s", f"--metrics-listen=127.0.0.1:{port}")
    return launch.server(
        *command(launch.cluster, home), "audit", "watch", *arguments, *options, endpoint=port
    )


def metrics(watcher: Server) -> str:
    with urllib.request.urlopen(f"http://127.0.0.1:{watcher.endpoint}/metrics", timeout=PATIENCE) as page:
        return str(page.read().decode())


@pytest.mark.parametrize("status", [400, 413, 403, 500])
def test_refused_event_blocks_no_later_one(launch: Launcher, key: str, webhook: Webhook, status: int) -> None:
    webhook.judge = lambda body: (status, {}, b"") if b"poison" in body else TAKEN
    watcher = watch(launch, key, "--webhook", webhook.url)
    webhook.await_text('"case":"last"')
    first, short, last = webhook.events()
    assert (first["context"], last["context"]) == ({"case": "first"}, {"case": "last"})
    assert short["shortened"] and (short["key"], short["outcome"]) == (key, "granted")
    assert short["id"] in watcher.log()
    assert "quorate_watch_events_refused_total 1\n" in metrics(watcher)


def test_notice_stands_for_a_refused_short_event(launch: Launcher, key: str, webhook: Webhook) -> None:
    webhook.judge = lambda body: (400, {}, b"") if key.encode() in body else TAKEN
    watch(launch, key, "--webhook", webhook.url)
    eventually(lambda: [event["event"] for event in webhook.events()] == ["undelivered"] * 3)


@pytest.mark.parametrize("status", [400, 401])
def test_receiver_that_refuses_all_loses_nothing(
    launch: Launcher, key: str, webhook: Webhook, status: int
) -> None:
    webhook.judge = lambda _: (status, {}, b"")
    watcher = watch(launch, key, "--webhook", webhook.url)
    eventually(lambda: "quorate_watch_delivery_failing 1\n" in metrics(watcher))
    webhook.judge = lambda body: TAKEN if b'"context"' in body else (status, {}, b"")
    webhook.await_text('"case":"last"')
    assert [event["context"]["case"][:6] for event in webhook.events()] == ["first", "poison", "last"]
    assert all(body.isascii() for body in webhook.taken)


def test_backlog_has_a_cursor_before_its_first_delivery(
    launch: Launcher, key: str, webhook: Webhook, tmp_path: Path
) -> None:
    webhook.judge = lambda _: (401, {}, b"")
    watch(launch, key, "--webhook", webhook.url, "--cursor", tmp_path / "cursor", home="operator-1")
    eventually(lambda: bool(webhook.arrivals))
    assert json.loads((tmp_path / "cursor").read_text())["orders"]["backlog"]


def test_program_that_chokes_gets_later_events(launch: Launcher, key: str) -> None:
    received = launch.path / "received"
    script = 'text=$(cat); case $text in *poison*) exit 1;; esac; printf "%s\\n" "$text" >> "$0"'
    watch(launch, key, "--", "sh", "-c", script, received)
    eventually(lambda: '"case":"last"' in received.read_text())
    assert '"shortened":true' in received.read_text()


def test_retry_after_is_obeyed(launch: Launcher, key: str, webhook: Webhook) -> None:
    # The long answer shows that a receiver's size is no failure.
    busy, wordy = (429, {"retry-after": "1"}, b""), (200, {}, b" " * 70_000)
    webhook.judge = lambda _: busy if len(webhook.arrivals) == 1 else wordy
    watcher = watch(launch, key, "--webhook", webhook.url)
    eventually(lambda: "quorate_watch_events_total 3\n" in metrics(watcher))
    (refused_at, refused), (repeated_at, repeated) = webhook.arrivals[:2]
    assert repeated == refused and repeated_at - refused_at >= 1


def test_partial_success_is_reported_and_not_repeated(launch: Launcher, key: str, webhook: Webhook) -> None:
    partial = b'{"partialSuccess": {"rejectedLogRecords": "1", "errorMessage": "too\\u202elong"}}'
    webhook.judge = lambda body: (200, {}, partial if b"poison" in body else b"{}")
    watcher = watch(launch, key, "--format=otlp", "--webhook", webhook.url)
    webhook.await_text("quorate.undelivered")
    assert sum(b"poison" in body for body in webhook.taken) == 1
    assert r'dropped 1 of the events: "too\u{202e}long"' in watcher.log()


def test_heartbeat_passes_every_filter(launch: Launcher, key: str, webhook: Webhook) -> None:
    watcher = watch(launch, key, "--flagged", "--heartbeat=0s", "--webhook", webhook.url)
    eventually(lambda: len(webhook.events()) > 1)
    assert {event["event"] for event in webhook.events()} == {"heartbeat"}
    assert "quorate_watch_read_seconds 0\n" not in metrics(watcher)


def test_dead_pipe_and_full_disk_move_no_cursor(cluster: Cluster, key: str, tmp_path: Path) -> None:
    selection = ("--key", key, "--client=client")
    export = (*command(cluster), "audit", "export", *selection, "--cursor", tmp_path / "cursor")
    with subprocess.Popen(export, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as unread:
        assert unread.stdout and select.select([unread.stdout], [], [], PATIENCE)[0]
        unread.stdout.close()
        assert unread.wait(PATIENCE) != 0
    assert b"No space left" in run(*export, "--out=/dev/full", check=False).stderr
    assert len(run(*export).stdout.splitlines()) == 3
    assert run(*export).stdout == b""


def test_reports_spell_out_invisible_characters(cluster: Cluster, key: str) -> None:
    for form in ("text", "json"):
        for report in (("query", "--key", key), ("export", "--key", key, "--format=cef"), ("tail", "1")):
            text = cluster.operator("--output", form, "audit", *report).decode()
            assert "\u202e" not in text and "\u200b" not in text
    uses = json.loads(cluster.operator("--output=json", "audit", "query", "--key", key))["uses"]
    assert uses[1]["context"]["case"] == "poison\u202e\u200b"
    assert rb"\u{200f}" in run(BIN / "quorate", "a\u200fb", check=False).stderr


def test_schedules_are_noticed_around_their_end(launch: Launcher, webhook: Webhook) -> None:
    cluster = launch.cluster
    name = cluster.create_key()
    cluster.operator("share", "schedule", name, "--every=30d", "--times=2")
    cluster.operator("key", "schedule-rotation", name, "--every=30d", "--from=1s", "--times=1")
    found = (f"refresh schedule of {name} runs out soon", f"rotation schedule of {name} has run out")

    def shown(*report: str) -> list[bool]:
        text = cluster.operator(*report).decode()
        return [finding in text for finding in found]

    eventually(lambda: all(shown("cluster", "status")))
    assert all(shown("share", "status", name)) and all(shown("key", "show", name))
    watch(launch, name, "--webhook", webhook.url, home="operator-1")
    webhook.await_text("schedule_ending")
    webhook.await_text("schedule_run_out")
    cluster.operator("key", "schedule-rotation", name, "--end")
    cluster.operator("share", "refresh", name, "--end-schedule")
    assert not any(shown("cluster", "status"))


@pytest.mark.parametrize("is_honest", [True, False])
def test_witness_cosigns_with_ml_dsa(
    cluster: Cluster, webhook: Webhook, tmp_path: Path, is_honest: bool
) -> None:
    private = MLDSA44PrivateKey.generate()
    typed = b"\x06" + private.public_key().public_bytes_raw()
    key_id = hashlib.sha256(b"witness\n" + typed).digest()[:4]

    def cosign(request: bytes) -> Response:
        origin, size, root = request.split(b"\n\n")[1].split(b"\n")
        now, tree = struct.pack(">Q", int(time.time())), struct.pack(">QQ", 0, int(size) + (not is_honest))
        message = b"subtree/v1\n\0\x07witness" + now + bytes([len(origin)]) + origin + tree
        own = key_id + now + private.sign(message + base64.b64decode(root))
        # Fifteen long signatures of an unknown kind come first.
        lines = (f"— witness {base64.b64encode(line).decode()}\n" for line in [*[bytes(5000)] * 15, own])
        return 200, {}, "".join(lines).encode()

    webhook.judge = cosign
    vkey = f"witness+{key_id.hex()}+{base64.b64encode(typed).decode()}"
    (tmp_path / "list").write_text(f'[[witness]]\nkey = "{vkey}"\nurl = "{webhook.url}"\n')
    verify = (*command(cluster, "operator-1"), "audit", "verify", "--witnesses", tmp_path / "list")
    report = run(*verify, "--skip-signatures", check=False)
    assert len(webhook.taken) == len(cluster.nodes)
    assert (b"no cosignature that verifies" not in report.stdout + report.stderr) == is_honest


def test_revoked_holders_mandate_is_not_in_force(cluster: Cluster, tmp_path: Path) -> None:
    keygen = ("client", "keygen", "--dir", tmp_path / "gone", "--name=gone")
    lines = run(BIN / "quorate", *keygen, "--roster", cluster.home / "roster.json").stdout.decode()
    cluster.operator("client", "add", next(line for line in lines.splitlines() if line.startswith("gone=")))
    cluster.operator("mandate", "give", "gone/", "--client=gone", "--quota=1")

    def state() -> str:
        listed = json.loads(cluster.operator("--output=json", "mandate", "list"))["mandates"]
        return str(next(mandate["state"] for mandate in listed if mandate["prefix"] == "gone/"))

    assert state() == "in force"
    cluster.operator("client", "revoke", "gone", "--yes")
    assert state() == "holder revoked"
    cluster.operator("mandate", "end", "gone/")


def test_options_that_protect_nothing_are_named(cluster: Cluster, tmp_path: Path) -> None:
    grant = ("key", "grant", cluster.create_key("derive"), "--client=client", "--context=tenant=a")
    assert b"--context does not confine" in run(*command(cluster, "operator-1"), *grant).stderr
    signer, signature = cluster.create_key("sign"), tmp_path / "signature"
    cluster.client("sign", "--key", signer, "--out", signature, stdin=b"text")
    verify = (*command(cluster), "verify", "--key", signer, "--signature", signature)
    run(*verify, stdin=b"text")
    refused = run(*verify, "--namespace=git", stdin=b"text", check=False)
    assert refused.returncode == 5 and b"--namespace" in refused.stderr


@pytest.mark.parametrize("server", ["node", "coordinator"])
def test_settings_without_an_end_are_refused(tmp_path: Path, server: str) -> None:
    (tmp_path / f"{server}.toml").symlink_to("/dev/zero")
    limited = ("sh", "-c", 'ulimit -v 2000000; exec "$@"', "sh", BIN / f"quorate-{server}")
    assert b"larger than 1048576 bytes" in run(*limited, "run", "--home", tmp_path, check=False).stderr


@pytest.mark.large
def test_alert_rules_fire_as_described() -> None:
    unpacked = shutil.which("promtool", path=f"{os.environ.get('QUORATE_CLIENTS')}/debian/usr/bin")
    run(unpacked or program("promtool"), "test", "rules", ROOT / "deploy/prometheus/quorate.rules.test.yml")
