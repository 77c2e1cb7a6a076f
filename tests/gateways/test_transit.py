"""The Transit gateway with hvac, SOPS, and OpenBao's command line and server."""

from __future__ import annotations

import hashlib
import json
import re
import secrets
import socket
from base64 import b64decode
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import hvac
import pytest
import requests
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from harness import (
    PATIENCE,
    Cluster,
    Launcher,
    eventually,
    free_port,
    program,
    restart_under_load,
    run,
    write_secret,
)
from transit_client import ROLE, TOKEN, Transit, b64, payload, start_gateway


@pytest.fixture
def transit(launch: Launcher) -> Transit:
    return start_gateway(launch, "--orders-dir", launch.path / "orders")


# Each of these functions encrypts with one client. The function that it returns decrypts and compares.


def encrypt_with_hvac(transit: Transit, key: str) -> Callable[[], bool]:
    engine = hvac.Client(transit.url, TOKEN).secrets.transit
    plaintext = b64(secrets.token_bytes(40))
    ciphertext = engine.encrypt_data(key, plaintext)["data"]["ciphertext"]
    return lambda: engine.decrypt_data(key, ciphertext)["data"]["plaintext"] == plaintext


def encrypt_with_bao(transit: Transit, key: str) -> Callable[[], bool]:
    def write(*arguments: str) -> str:
        return run(program("bao"), "write", *arguments, env=transit.env).stdout.decode()

    plaintext = b64(secrets.token_bytes(40))
    ciphertext = write("-field=ciphertext", f"transit/encrypt/{key}", f"plaintext={plaintext}")
    return lambda: (
        write("-field=plaintext", f"transit/decrypt/{key}", f"ciphertext={ciphertext}") == plaintext
    )


def encrypt_with_sops(transit: Transit, key: str) -> Callable[[], bool]:
    def sops(*arguments: str, stdin: bytes) -> bytes:
        return run(
            program("sops"), *arguments, "--filename-override=a.yaml", stdin=stdin, env=transit.env
        ).stdout

    document = f"password: x{secrets.token_hex()}\n".encode()
    encrypted = sops("encrypt", f"--hc-vault-transit={transit.url}/v1/transit/keys/{key}", stdin=document)
    return lambda: sops("decrypt", stdin=encrypted) == document


@pytest.mark.parametrize(
    "encrypt",
    [
        encrypt_with_hvac,
        pytest.param(encrypt_with_bao, marks=pytest.mark.large),
        pytest.param(encrypt_with_sops, marks=pytest.mark.large),
    ],
)
def test_clients_follow_the_life_of_a_key(
    cluster: Cluster, transit: Transit, encrypt: Callable[[Transit, str], Callable[[], bool]]
) -> None:
    key = cluster.create_key("wrap")
    decrypts = encrypt(transit, key)
    cluster.refresh(key)
    cluster.rotate(key)
    assert decrypts()
    # SOPS wraps long messages and draws a border beside them.
    with cluster.grant_withdrawn(key), pytest.raises(Exception, match=r"permission\W+denied"):
        decrypts()
    with cluster.quorum_lost(), pytest.raises(Exception, match=r"no\W+quorum"):
        decrypts()
    eventually(decrypts)

    def round_trip() -> None:
        assert encrypt(transit, key)()

    restart_under_load(transit.server, round_trip, workers=2)


def test_openbao_unseals_only_with_a_quorum(cluster: Cluster, launch: Launcher, transit: Transit) -> None:
    key = cluster.create_key("wrap")
    port = free_port()
    config = launch.path / "bao.hcl"
    config.write_text(f"""
        api_addr = "http://127.0.0.1:{port}"
        cluster_addr = "https://127.0.0.1:{(cluster_port := free_port())}"
        storage "raft" {{ path = "{launch.path}" performance_multiplier = 1 }}
        listener "tcp" {{
            address = "127.0.0.1:{port}" cluster_address = "127.0.0.1:{cluster_port}" tls_disable = true
        }}
        seal "transit" {{
            address = "{transit.url}" mount_path = "transit/" key_name = "{key}"
        }}
    """)
    command = (program("bao"), "server", f"-config={config}")
    server = launch.server(*command, endpoint=port, env=transit.env)
    bao = hvac.Client(f"http://127.0.0.1:{port}", timeout=PATIENCE)
    bao.token = bao.sys.initialize(recovery_shares=1, recovery_threshold=1)["root_token"]
    eventually(lambda: bao.write_data("cubbyhole/note", data={"text": "kept"}))
    server.stop()

    for obstacle, text in ((cluster.quorum_lost(), "no quorum"), (cluster.grant_withdrawn(key), "denied")):
        with obstacle:
            result = run(*command, env=transit.env, check=False)
        assert result.returncode != 0
        assert text in result.stdout.decode()
    cluster.refresh(key)
    cluster.rotate(key)
    transit.server.restart()
    server.start()
    assert eventually(lambda: bao.read("cubbyhole/note")["data"]) == {"text": "kept"}
    # That start has moved the root key to the new version.
    server.stop()
    cluster.operator("key", "disable", key, "--version=1")
    server.start()
    assert eventually(lambda: bao.read("cubbyhole/note")["data"]) == {"text": "kept"}


def test_sops_moves_a_file_to_the_new_version(cluster: Cluster, launch: Launcher, transit: Transit) -> None:
    key, file = cluster.create_key("wrap"), write_secret(launch.path / "a.yaml", "password: hunter2\n")
    sops, recipient = program("sops"), f"--hc-vault-transit={transit.url}/v1/transit/keys/{key}"
    run(sops, "encrypt", "-i", recipient, file, env=transit.env)
    cluster.rotate(key)
    eventually(lambda: transit.write(f"encrypt/{key}", plaintext="")["key_version"] == 2)
    run(sops, "rotate", "-i", file, env=transit.env)
    cluster.operator("key", "disable", key, "--version=1")
    assert run(sops, "decrypt", file, env=transit.env).stdout == b"password: hunter2\n"


@pytest.mark.parametrize("purpose", ["wrap", "decrypt"])
def test_batches_keep_order_and_contexts(cluster: Cluster, transit: Transit, purpose: str) -> None:
    key = cluster.create_key(purpose, f"batches/{purpose}")
    contexts = [b64(context) for context in (b"", 'grün "\\'.encode(), b"\xff\n", b"a" * 5000)]
    items = [{"plaintext": b64(b"%d" % i), "context": contexts[i % 4]} for i in range(40)]

    def step(operation: str, rows: list[dict[str, str]]) -> list[dict[str, str]]:
        batch = [{"ciphertext": row["ciphertext"], "context": contexts[i % 4]} for i, row in enumerate(rows)]
        return transit.write(f"{operation}/{key}", batch_input=batch)["batch_results"]

    old = transit.write(f"encrypt/{key}", batch_input=items)["batch_results"]
    cluster.rotate(key)
    new = step("rewrap", old)
    assert all(row["ciphertext"].startswith("vault:v2:") for row in new)
    mixed = step("decrypt", old[:20] + new[20:])
    assert [row["plaintext"] for row in mixed] == [item["plaintext"] for item in items]
    with pytest.raises(RuntimeError, match="message authentication failed"):
        step("decrypt", new[1:])


def test_batches_and_concurrent_calls_travel_in_bundles(cluster: Cluster, transit: Transit) -> None:
    port, config = free_port(), cluster.path / "coordinator/coordinator.toml"
    with cluster.coordinator_stopped():
        config.write_text(f'metrics = "127.0.0.1:{port}"\n{config.read_text()}')

    def bundles() -> int:
        page = requests.get(f"http://127.0.0.1:{port}/metrics", timeout=PATIENCE).text
        return int(re.findall(r"^\w+_bundles_total (\d+)$", page, re.MULTILINE)[0])

    key = cluster.create_key("wrap")
    items = [{"plaintext": b64(b"%d" % n), "context": b64(b"row-%d" % n)} for n in range(256)]
    # A new coordinator takes a caller's bundles only after nodes have granted it a request.
    eventually(lambda: transit.write(f"encrypt/{key}", **items[0]))
    assert bundles() == 0
    rows = transit.write(f"encrypt/{key}", batch_input=items)["batch_results"]
    batch = [{"ciphertext": row["ciphertext"], "context": items[n]["context"]} for n, row in enumerate(rows)]
    before, plaintexts = bundles(), [item["plaintext"] for item in items]
    rows = transit.write(f"decrypt/{key}", batch_input=batch)["batch_results"]
    assert [row["plaintext"] for row in rows] == plaintexts
    # A bundle holds 32 requests. A busy node can cause further ones.
    assert 8 <= bundles() - before <= 16

    # Calls share a bundle only if they overlap, which no single round ensures.
    before = bundles()
    with ThreadPoolExecutor(32) as pool:
        for _ in range(20):
            rows = pool.map(lambda item: transit.write(f"decrypt/{key}", **item), batch[:32])
            assert [row["plaintext"] for row in rows] == plaintexts[:32]
            if bundles() > before:
                return
    pytest.fail("each call has travelled alone")


def test_stored_values_need_no_gateway(cluster: Cluster, transit: Transit) -> None:
    data_key = transit.write(f"datakey/plaintext/{cluster.create_key()}", context=b64(b"bucket"))
    opened = cluster.client(
        "decrypt",
        "--context=protocol=transit",
        "--context=transit.context=bucket",
        stdin=payload(data_key["ciphertext"]),
    )
    assert b64(opened) == data_key["plaintext"]

    key = cluster.create_key("derive")
    message = bytes(100_000)
    mac = transit.write(f"hmac/{key}", input=b64(message))["hmac"]
    options = (f"--key={key}", "--key-version=1", "--context=transit.hmac=sha2-256", "--encoding=hex")
    derived = cluster.client("derive", *options, stdin=hashlib.sha512(message).digest())
    assert payload(mac).hex() == derived[:64].decode()
    cluster.rotate(key)
    assert transit.write(f"verify/{key}", input=b64(message), hmac=mac)["valid"]
    eventually(lambda: transit.write(f"hmac/{key}", input=b64(message))["hmac"] != mac)
    assert transit.write(f"hmac/{key}", input=b64(message), key_version=1)["hmac"] == mac


def test_signatures_verify_under_the_listed_keys(cluster: Cluster, transit: Transit) -> None:
    engine = hvac.Client(transit.url, TOKEN).secrets.transit
    key = cluster.create_key("sign")
    signatures = {"1": engine.sign_data(key, b64(b"hello"))["data"]["signature"]}
    cluster.rotate(key)
    signatures["2"] = engine.sign_data(key, b64(b"hello"))["data"]["signature"]
    assert key in engine.list_keys()["data"]["keys"]
    for version, signature in signatures.items():
        public_key = b64decode(engine.read_key(key)["data"]["keys"][version]["public_key"])
        Ed25519PublicKey.from_public_bytes(public_key).verify(payload(signature), b"hello")
        assert engine.verify_signed_data(key, b64(b"hello"), signature)["data"]["valid"]


def test_create_and_rotate_wait_for_operators(cluster: Cluster, launch: Launcher, transit: Transit) -> None:
    for version, path in enumerate(("keys/team/asked", "keys/team/asked/rotate"), start=1):
        response = transit.request("POST", path)
        # No client may take the order for a key or a version that exists.
        assert response.status_code == 403 and "nothing has changed" in response.json()["errors"][0]
        order = launch.path / "orders" / response.json()["data"]["order"]
        with pytest.raises(RuntimeError, match="sign"):
            cluster.operator("order", "submit", order)
        cluster.propose("order", "sign", "--yes", order)
        # The repeated request must leave the signature in the file.
        assert transit.order(path) == order.name
        assert transit.request("POST", "keys/team/asked", {"type": "ed25519"}).status_code == 400
        cluster.operator("order", "submit", order)
        assert transit.write("keys/team/asked")["latest_version"] == version
        assert transit.write("encrypt/team/asked", plaintext="")["key_version"] == version
        cluster.refresh("team/asked")


def test_orders_drop_no_option_in_silence(cluster: Cluster, launch: Launcher, transit: Transit) -> None:
    for option in ({"derived": True}, {"auto_rotate_period": "24h"}, {"exportable": True}, {"key_size": 16}):
        response = transit.request("POST", "keys/dropped", option)
        assert response.status_code == 400 and next(iter(option)) in response.text
    assert not list((launch.path / "orders").iterdir())
    warnings = transit.request("POST", "keys/dropped", {"type": "aes128-gcm96", "kdf": 1}).json()["warnings"]
    assert "keeps no type" in warnings[1] and "[kdf]" in warnings[2]

    # The cure that the refusal names.
    key = cluster.create_key("wrap")
    earlier = transit.write(f"encrypt/{key}", plaintext="YQ==")["ciphertext"]
    cluster.operator("key", "describe", key, "--tag", "transit.derived=true")
    assert transit.write(f"keys/{key}", derived=True)["derived"]
    for route in ("encrypt", "datakey/wrapped", "rewrap"):
        with pytest.raises(RuntimeError, match=r"400 .*missing 'context'"):
            transit.write(f"{route}/{key}", plaintext="YQ==", ciphertext=earlier)
    assert transit.write(f"encrypt/{key}", plaintext="YQ==", context="YQ==")["key_version"] == 1
    assert transit.write(f"decrypt/{key}", ciphertext=earlier) == {"plaintext": "YQ=="}


def test_ordered_curve_key_through_its_life(cluster: Cluster, launch: Launcher, transit: Transit) -> None:
    engine = hvac.Client(transit.url, TOKEN, timeout=PATIENCE).secrets.transit
    signatures = []
    for version, path in enumerate(("keys/tokens", "keys/tokens/rotate"), start=1):
        order = launch.path / "orders" / transit.order(path, type="ecdsa-p256")
        assert transit.request("POST", "keys/tokens", {"type": "ed25519"}).status_code == 400
        cluster.propose("order", "sign", "--yes", order)
        cluster.operator("order", "submit", order)
        signatures.append(engine.sign_data("tokens", b64(b"hello"))["data"]["signature"])
        described = engine.read_key("tokens")["data"]
        assert described["type"] == "ecdsa-p256"
        public = load_pem_public_key(described["keys"][str(version)]["public_key"].encode())
        public.verify(payload(signatures[-1]), b"hello", ECDSA(SHA256()))
    with pytest.raises(hvac.exceptions.Forbidden, match="sign-digest"):
        engine.sign_data("tokens", b64(b"\1" * 32), prehashed=True)

    def verdicts() -> list[bool]:
        items = [{"input": b64(b"hello"), "signature": signature} for signature in signatures]
        return [row["valid"] for row in transit.write("verify/tokens", batch_input=items)["batch_results"]]

    with cluster.quorum_lost():
        assert transit.request("PUT", "sign/tokens", {"input": ""}).status_code == 503
        assert verdicts() == [True, True]
    cluster.operator("key", "disable", "tokens", "--version=1")
    eventually(lambda: verdicts() == [False, True])
    described = engine.read_key("tokens")["data"]
    assert (list(described["keys"]), described["min_decryption_version"]) == (["2"], 2)
    assert list(transit.request("GET", "export/public-key/tokens").json()["data"]["keys"]) == ["2"]
    assert transit.request("GET", "export/public-key/tokens/1").status_code == 400


def test_grants_tell_callers_apart(cluster: Cluster, transit: Transit) -> None:
    key = cluster.create_key("wrap")
    cluster.grant(key, "--claim", "transit.role=web")
    client = hvac.Client(transit.url)
    client.auth.approle.login(**ROLE)
    transit.server.restart()
    assert client.is_authenticated()
    client.secrets.transit.encrypt_data(key, "YQ==")
    with pytest.raises(RuntimeError, match=r"403 .*transit.role"):
        transit.write(f"encrypt/{key}", plaintext="YQ==")
    claims = [request["claims"] for request in cluster.requests(key)]
    assert {"gateway": "transit", "transit.role": "web", "wrap.direction": "encrypt"} in claims
    assert {"gateway": "transit", "transit.token": "crm", "wrap.direction": "encrypt"} in claims
    assert TOKEN not in json.dumps(claims) + transit.server.log()


def test_credentials_change_without_a_restart(launch: Launcher, transit: Transit) -> None:
    def works(token: str) -> bool:
        return hvac.Client(transit.url, token).is_authenticated()

    login = hvac.Client(transit.url).auth.approle.login(**ROLE)["auth"]["client_token"]
    assert works(login)
    write_secret(launch.path / "tokens", "saved-on-windows\r\n".encode("utf-16"))
    write_secret(launch.path / "roles", "")
    eventually(lambda: works("saved-on-windows") and not works(TOKEN) and not works(login))


def test_strangers_are_refused_before_their_body(transit: Transit) -> None:
    with socket.create_connection(("127.0.0.1", transit.server.endpoint), PATIENCE) as connection:
        connection.sendall(b"PUT /v1/transit/encrypt/a HTTP/1.1\r\nHost: a\r\nContent-Length: 9999\r\n\r\n")
        assert connection.recv(12) == b"HTTP/1.1 403"


def test_requests_beyond_the_limits_are_refused(cluster: Cluster, transit: Transit) -> None:
    def status(headers: dict[str, str]) -> int:
        headers = {"Authorization": f"Bearer {TOKEN}", **headers}
        return requests.post(
            f"{transit.url}/v1/transit/random", headers=headers, timeout=PATIENCE
        ).status_code

    assert status({}) == 200
    assert status({"Origin": "https://example.org"}) == 403
    assert status({"X-Vault-Wrap-TTL": "60"}) == 400
    assert transit.request("PUT", "encrypt/a", {"batch_input": [{}] * 10_001}).status_code == 413
    assert transit.request("PUT", "encrypt/a", "[" * 100_000).status_code == 400
    with pytest.raises(RuntimeError, match="a plaintext has at most"):
        transit.write(f"encrypt/{cluster.create_key()}", plaintext=b64(bytes((16 << 20) + 1)))


def test_public_keys_encrypt_in_outages_unless_disabled(cluster: Cluster, transit: Transit) -> None:
    key = cluster.create_key()
    transit.write(f"encrypt/{key}", plaintext="")
    with cluster.unreachable():
        transit.server.restart()
        assert transit.request("GET", "/sys/health").status_code == 503
        ciphertext = transit.write(f"encrypt/{key}", plaintext="YQ==")["ciphertext"]
    eventually(lambda: transit.request("GET", "/sys/health").ok)
    eventually(lambda: run(program("bao"), "status", env=transit.env))
    assert eventually(lambda: transit.write(f"decrypt/{key}", ciphertext=ciphertext)) == {"plaintext": "YQ=="}
    cluster.operator("key", "disable", key)
    eventually(lambda: "disabled" in transit.request("PUT", f"encrypt/{key}", {"plaintext": ""}).text)


def test_used_up_limit_keeps_a_batchs_results(cluster: Cluster, transit: Transit) -> None:
    key = cluster.create_key()
    items = [{"plaintext": b64(b"%d" % n), "context": b64(b"tenant-%d" % n)} for n in range(30)]
    rows = transit.write(f"encrypt/{key}", batch_input=items)["batch_results"]
    batch = [{"ciphertext": row["ciphertext"], "context": items[n]["context"]} for n, row in enumerate(rows)]
    # Each node counts for itself, and a day can end meanwhile: at most 24 items pass.
    cluster.grant(key, "--per-day=8")
    body = {"batch_input": batch, "partial_failure_response_code": 207}
    response = transit.request("PUT", f"decrypt/{key}", body)
    assert response.status_code == 207 and 0 < int(response.headers["Retry-After"]) <= 86_400
    for item, row in zip(items, response.json()["data"]["batch_results"], strict=True):
        assert row["plaintext"] == ("" if "error" in row else item["plaintext"])

    def refusal() -> requests.Response:
        response = transit.request("PUT", f"decrypt/{key}", body)
        assert response.status_code == 429
        return response

    assert 0 < int(eventually(refusal).headers["Retry-After"]) <= 86_400
