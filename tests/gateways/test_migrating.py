"""A move from a real OpenBao (docs/guides/migration.md), and what must never reach the old server."""

from __future__ import annotations

import dataclasses
import json
import re
import textwrap
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import boto3
import pytest
import requests

from authority import Authority
from harness import (
    BIN,
    PATIENCE,
    Cluster,
    Launcher,
    eventually,
    free_port,
    program,
    run,
    write_secret,
)
from migration_guide import Manual
from transit_client import MANAGER, ROLE, TOKEN, Transit, b64, payload, start_gateway

CONTEXT = {"context": b64(b"tenant")}
# The gateway's keys, with their purposes. The old server's key is `plain`, except for the first.
KEYS = {"moved-derive": "derive", "moved-wrap": "wrap", "moved-decrypt": "decrypt"}


class Relay(ThreadingHTTPServer):
    """Stands before OpenBao and notes the ciphertexts that pass. With `fault` it answers by itself."""

    def __init__(self, bao: Transit) -> None:
        super().__init__(("127.0.0.1", 0), RelayHandler)
        self.bao = bao
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.seen: list[str] = []
        self.fault: tuple[int, Any] | None = None
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()


class RelayHandler(BaseHTTPRequestHandler):
    server: Relay

    def do_POST(self) -> None:
        relay, body = self.server, json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        relay.seen += [item["ciphertext"] for item in body["batch_input"]]
        if relay.fault:
            status, content = relay.fault[0], json.dumps(relay.fault[1]).encode()
        else:
            path = self.path.removeprefix("/v1")
            response = relay.bao.request("POST", path, body, self.headers["X-Vault-Token"])
            status, content = response.status_code, response.content
        self.send_response(status)
        self.send_header("Location", relay.bao.url + self.path)
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_: Any) -> None:
        pass


@dataclasses.dataclass
class Move:
    bao: Transit
    relay: Relay
    gateway: Transit
    metrics: int

    def old(self, key: str = "plain", plaintext: str = "YQ==", **fields: str) -> str:
        return str(self.bao.write(f"encrypt/{key}", plaintext=plaintext, **fields)["ciphertext"])

    def arrivals(self, key: str) -> int:
        text = requests.get(f"http://127.0.0.1:{self.metrics}/metrics", timeout=PATIENCE).text
        return int(re.findall(rf'old_ciphertexts_total{{key="{key}"}} (\d+)', text)[0])


@pytest.fixture(scope="module")
def authority(module_launch: Launcher) -> Authority:
    return Authority(module_launch.path)


@pytest.fixture(scope="module")
def secure_port() -> int:
    port, _ = free_port(), free_port()  # OpenBao takes the next port for its cluster.
    return port


@pytest.fixture(scope="module")
def bao(module_launch: Launcher, authority: Authority, secure_port: int) -> Transit:
    port, _, pem = free_port(), free_port(), authority.issue("bao")
    config = module_launch.path / "bao.json"
    listener = {"address": f"127.0.0.1:{secure_port}", "tls_cert_file": str(pem), "tls_key_file": str(pem)}
    config.write_text(json.dumps({"listener": [{"tcp": listener}]}))
    options = ("-dev-no-store-token", f"-dev-root-token-id={TOKEN}", f"-dev-listen-address=127.0.0.1:{port}")
    command = (program("bao"), "server", "-dev", *options, f"-config={config}")
    bao = Transit(module_launch.server(*command, endpoint=port))
    eventually(lambda: "Root Token" in bao.server.log())
    bao.write("/sys/mounts/transit", type="transit")
    bao.write("keys/moved-derive", derived=True, convergent_encryption=True)
    return bao


@pytest.fixture(scope="module")
def shared_relay(bao: Transit) -> Iterator[Relay]:
    relay = Relay(bao)
    yield relay
    relay.shutdown()
    relay.server_close()


@pytest.fixture
def relay(shared_relay: Relay) -> Relay:
    shared_relay.seen, shared_relay.fault = [], None
    return shared_relay


@pytest.fixture(scope="module")
def shared_move(cluster: Cluster, module_launch: Launcher, shared_relay: Relay) -> Move:
    relay, metrics = shared_relay, free_port()
    flags = [f"--old-server={relay.url}", f"--metrics-listen=127.0.0.1:{metrics}"]
    flags += [f"--old-token-file={write_secret(module_launch.path / 'old-token', TOKEN)}"]
    for key, purpose in KEYS.items():
        cluster.create_key(purpose, key)
        flags += [f"--allow-version-overlap={key}"]
        flags += [f"--old-key={key}" if purpose == "derive" else f"--old-key={key}=transit/plain"]
    cluster.operator("key", "describe", "moved-derive", "--tag=transit.convergent_encryption=true")
    return Move(relay.bao, relay, start_gateway(module_launch, *flags), metrics)


@pytest.fixture
def move(shared_move: Move, relay: Relay) -> Move:
    return shared_move


def test_old_token_follows_its_file(
    launch: Launcher, move: Move, authority: Authority, secure_port: int
) -> None:
    token = move.bao.request("PUT", "/auth/token/create", {}).json()["auth"]["client_token"]
    file, secret = write_secret(launch.path / "old-token", token), b64(b"salaries")
    server = (f"--old-server=https://127.0.0.1:{secure_port}", f"--old-ca-file={authority.path}")
    gateway = start_gateway(launch, *server, "--old-key=moved-wrap=transit/plain", f"--old-token-file={file}")
    body = {"ciphertext": move.old(plaintext=secret)}
    assert gateway.write("decrypt/moved-wrap", **body) == {"plaintext": secret}
    move.bao.write("/auth/token/revoke", token=token)
    response = gateway.request("PUT", "decrypt/moved-wrap", body)
    assert response.status_code == 503 and "--old-token-file" in response.text
    write_secret(file, f"{TOKEN}\n")
    eventually(lambda: gateway.request("PUT", "decrypt/moved-wrap", body).ok)
    assert token not in gateway.server.log() and secret not in gateway.server.log()


@pytest.mark.parametrize("tells_version", [True, False])
def test_overlapping_versions_are_refused(
    cluster: Cluster, launch: Launcher, relay: Relay, tells_version: bool
) -> None:
    key = cluster.create_key("wrap")
    cluster.rotate(key)
    relay.bao.write(f"keys/{key}")
    relay.bao.write(f"keys/{key}/rotate")
    # The relay serves only decryptions.
    flags = (f"--old-server={relay.bao.url if tells_version else relay.url}", f"--old-key={key}")
    gateway = start_gateway(launch, *flags, "--old-token-file", write_secret(launch.path / "old", TOKEN))
    old = relay.bao.write(f"encrypt/{key}", plaintext="YQ==")["ciphertext"]
    reason = "has version 2, which is not above version 2"
    assert (reason in gateway.request("GET", f"keys/{key}").text) == tells_version
    line = "versions overlap" if tells_version else "cannot tell whether the key's version"
    eventually(lambda: line in gateway.server.log())
    assert gateway.write(f"decrypt/{key}", ciphertext=old) == {"plaintext": "YQ=="}
    for method, route, body in (
        ("GET", "keys", None),
        ("PUT", "encrypt", {"plaintext": ""}),
        ("PUT", "rewrap", {"ciphertext": old}),
        ("PUT", "datakey/wrapped", {}),
    ):
        refused = gateway.request(method, f"{route}/{key}", body)
        assert refused.status_code == 503 and reason in refused.text, route
    # A made-up version teaches nothing.
    assert not gateway.request("PUT", f"decrypt/{key}", {"ciphertext": old.replace(":v2:", ":v9:")}).ok
    cluster.rotate(key)
    eventually(lambda: gateway.request("GET", f"keys/{key}").json()["data"]["latest_version"] == 3)


def test_manual_moves_from_aws(launch: Launcher, monkeypatch: pytest.MonkeyPatch) -> None:
    port = free_port()
    manual = Manual(launch, "From AWS KMS", {"invoices": "from-aws", ":4599": f":{port}"}, port)
    manual.follow()
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(launch.path / "kms.credentials"))
    # The gateway also plays AWS, with the application's credential.
    session = boto3.Session(profile_name="billing", region_name="eu-west-1")
    billing, context = session.client("kms", endpoint_url=f"http://127.0.0.1:{port}"), {"app": "billing"}
    monkeypatch.setattr(boto3, "client", lambda _: billing)
    blob = billing.encrypt(KeyId="from-aws", Plaintext=b"a", EncryptionContext=context)["CiphertextBlob"]
    names = {"boto3": boto3, "blob": blob, "context": context}
    exec(textwrap.dedent(manual.text.split("```python\n")[1].split("```")[0]), names)
    assert billing.decrypt(CiphertextBlob=names["moved"], EncryptionContext=context)["Plaintext"] == b"a"


@pytest.mark.parametrize("key", KEYS)
def test_mixed_batches_keep_order_and_contexts(move: Move, key: str) -> None:
    extras = [{}, CONTEXT, {**CONTEXT, "associated_data": "YQ=="}]
    old_key, extras = (key, extras[1:]) if KEYS[key] == "derive" else ("plain", extras)
    items: list[dict[str, str]] = []
    # More than one call holds, and one response beyond 64 KiB.
    plaintexts = [b64(b"%d" % n * (30_000 if n == 100 else n)) for n in range(210)]
    for index, extra in enumerate(extras):
        inputs = [{"plaintext": text, **extra} for text in plaintexts[index :: len(extras)]]
        old = move.bao.write(f"encrypt/{old_key}", batch_input=inputs)["batch_results"]
        new = move.gateway.write(f"encrypt/{key}", batch_input=inputs[:2])["batch_results"]
        pairs = zip(old + new, inputs + inputs[:2], strict=True)
        items += [{"ciphertext": row["ciphertext"], "reference": i["plaintext"], **extra} for row, i in pairs]
    items.sort(key=lambda item: item["reference"])
    before = move.arrivals(key)

    def decrypt() -> None:
        rows = move.gateway.write(f"decrypt/{key}", batch_input=items)["batch_results"]
        assert [row["plaintext"] for row in rows] == [item["reference"] for item in items]

    decrypt()
    rows = move.gateway.write(f"rewrap/{key}", batch_input=items)["batch_results"]
    items = [{**item, "ciphertext": row["ciphertext"]} for item, row in zip(items, rows, strict=True)]
    decrypt()
    assert len(move.relay.seen) == move.arrivals(key) - before == 2 * len(plaintexts)


def test_bad_old_ciphertext_fails_alone(move: Move) -> None:
    good, bound = move.old(), move.old(associated_data="YQ==")
    texts = (bound, good, good.replace(":v1:", ":v9:"))
    body = {"batch_input": [{"ciphertext": text} for text in texts], "partial_failure_response_code": 207}
    response = move.gateway.request("PUT", "decrypt/moved-wrap", body)
    rows = response.json()["data"]["batch_results"]
    assert response.status_code == 207 and [row["plaintext"] for row in rows] == ["", "YQ==", ""]
    assert "authentication failed" in rows[0]["error"] and "too new" in rows[2]["error"]


@pytest.mark.parametrize("key", KEYS)
def test_our_ciphertexts_never_go_there(move: Move, key: str) -> None:
    own = payload(move.gateway.write(f"encrypt/{key}", plaintext="YQ==", **CONTEXT)["ciphertext"])
    # Bytes 7 to 14 name the cluster.
    places = [*range(16), len(own) - 1]
    damaged = [own[:at] + bytes([own[at] ^ 1]) + own[at + 1 :] for at in places] + [own[:3], own[:30]]
    items = [{"ciphertext": f"vault:v1:{b64(data)}", **CONTEXT} for data in damaged]
    items += [{"ciphertext": f"vault:v2:{b64(own)}", **CONTEXT}, {"ciphertext": f"vault:v1:{b64(own)}"}]
    rows = move.gateway.request("PUT", f"decrypt/{key}", {"batch_input": items}).json()["data"]
    assert all(row["error"] for row in rows["batch_results"])
    for other in KEYS.keys() - {key}:
        body = {"ciphertext": f"vault:v1:{b64(own)}", **CONTEXT}
        assert move.gateway.request("PUT", f"decrypt/{other}", body).status_code == 400
    assert move.relay.seen == []


@pytest.mark.parametrize("key", KEYS)
def test_refused_calls_never_go_there(cluster: Cluster, move: Move, key: str) -> None:
    old = {"ciphertext": move.old(key if KEYS[key] == "derive" else "plain", **CONTEXT), **CONTEXT}
    other = {"context": b64(b"other")}
    own = {"ciphertext": move.gateway.write(f"encrypt/{key}", plaintext="", **other)["ciphertext"], **other}
    web = move.gateway.request("POST", "/auth/approle/login", ROLE).json()["auth"]["client_token"]
    cluster.grant(key, "--claim=transit.token=crm", "--context=transit.context=tenant")
    for route in (f"decrypt/{key}", f"rewrap/{key}"):
        assert move.gateway.request("PUT", route, old, web).status_code == 403
        assert move.gateway.request("PUT", route, {**old, **other}).status_code == 403
        assert move.gateway.request("PUT", route, {"batch_input": [old, own]}).status_code == 403
    assert move.gateway.request("PUT", f"rewrap/{key}", {**old, "key_version": 9}).status_code == 400
    assert move.relay.seen == []
    assert move.gateway.write(f"decrypt/{key}", **old) == {"plaintext": "YQ=="}
    cluster.grant(key)


def test_freezes_limits_and_the_list_hold(cluster: Cluster, launch: Launcher, move: Move) -> None:
    listed, unlisted, old = cluster.create_key("wrap"), cluster.create_key("wrap"), {"ciphertext": move.old()}
    flags = (f"--old-server={move.relay.url}", f"--old-key={listed}=transit/plain")
    gateway = start_gateway(launch, *flags, "--old-token-file", write_secret(launch.path / "old", TOKEN))
    assert gateway.request("PUT", f"decrypt/{unlisted}", old).status_code == 400
    cluster.grant(listed, "--per-day=5")
    assert gateway.request("PUT", f"decrypt/{listed}", {"batch_input": [old] * 6}).status_code in (403, 429)
    assert gateway.request("PUT", f"decrypt/{listed}", old).ok
    cluster.operator("freeze", "key", listed, "--reason=test")
    response = gateway.request("PUT", f"decrypt/{listed}", old)
    assert not response.ok and "frozen" in response.text
    assert move.relay.seen == [old["ciphertext"]]


def test_recreated_key_inherits_no_old_ciphertexts(cluster: Cluster, launch: Launcher, move: Move) -> None:
    prefix, old = cluster.give_mandate(), {"ciphertext": move.old()}
    flags = (f"--key-prefix={prefix}", MANAGER, f"--old-key={prefix}transit.1/made.1=transit/plain")
    token = write_secret(launch.path / "old", TOKEN)
    gateway = start_gateway(launch, *flags, f"--old-server={move.relay.url}", f"--old-token-file={token}")
    gateway.write("keys/made")
    assert gateway.write("decrypt/made", **old) == {"plaintext": "YQ=="}
    gateway.write("keys/made/config", deletion_allowed=True)
    assert gateway.request("DELETE", "keys/made").ok
    gateway.write("keys/made")
    assert gateway.request("PUT", "decrypt/made", old).status_code == 400 and len(move.relay.seen) == 1


@pytest.mark.parametrize(
    ("status", "body", "reason"),
    [
        (307, None, "add the active server"),
        (400, {"errors": ["encryption key not found"]}, "key not found"),
        (404, {"errors": ["no handler for route"]}, "no handler"),
        (200, "<html>", "no result"),
        (200, {"data": {"batch_results": []}}, "no result"),
        (200, {"data": {"batch_results": [{}]}}, "no plaintext"),
        (200, {"data": {"batch_results": [{"plaintext": "YWFh" * 9000}]}}, "no result"),
        (400, {"data": {"batch_results": [{"error": "refusing to use soft-deleted key"}]}}, "soft-deleted"),
    ],
)
def test_old_servers_faults_are_outages(move: Move, status: int, body: Any, reason: str) -> None:
    own = move.gateway.write("encrypt/moved-wrap", plaintext="")["ciphertext"]
    move.relay.fault = (status, body)
    items = [{"ciphertext": own}, {"ciphertext": move.old()}]
    response = move.gateway.request("PUT", "rewrap/moved-wrap", {"batch_input": items})
    assert response.status_code == 503 and reason in response.text
    assert move.gateway.request("PUT", "decrypt/moved-wrap", items[0]).ok


def test_next_server_replaces_standby_and_absent_one(launch: Launcher, move: Move) -> None:
    standby = Relay(move.bao)
    standby.fault = (307, None)
    flags = (
        f"--old-server={standby.url}",
        f"--old-server={move.relay.url}",
        "--old-key=moved-wrap=transit/plain",
    )
    gateway = start_gateway(launch, *flags, "--old-token-file", write_secret(launch.path / "old", TOKEN))
    for _ in range(2):
        assert gateway.write("decrypt/moved-wrap", ciphertext=move.old()) == {"plaintext": "YQ=="}
    assert (len(standby.seen), len(move.relay.seen)) == (1, 2)
    standby.shutdown()
    standby.server_close()
    move.relay.fault = (307, None)
    response = gateway.request("PUT", "decrypt/moved-wrap", {"ciphertext": move.old()})
    assert response.status_code == 503 and "connection failed" in response.text


def test_unsafe_settings_stop_the_start(cluster: Cluster, launch: Launcher) -> None:
    token, exposed = write_secret(launch.path / "token", TOKEN), write_secret(launch.path / "open", TOKEN)
    exposed.chmod(0o644)
    server, key, file = (
        f"--old-server=http://127.0.0.1:{free_port()}",
        "--old-key=a",
        f"--old-token-file={token}",
    )
    door = ("transit", "--home", cluster.home, f"--listen=127.0.0.1:{free_port()}", f"--token-file={token}")
    for flags, reason in (
        ((server, file), "give all of"),
        ((server.replace("127.0.0.1", "localhost"), key, file), "use https"),
        ((server, key, f"--old-token-file={exposed}"), str(exposed)),
        ((server, "--old-key=team/a", file), "NAME=MOUNT/NAME"),
        ((server, key, key, file), "twice"),
        ((server, key, file, "--allow-version-overlap=b"), "is no --old-key"),
    ):
        result = run(BIN / "quorate-gateway", *door, *flags, check=False)
        assert result.returncode == 78 and reason in result.stderr.decode()
