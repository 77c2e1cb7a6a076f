"""Transit's keys and mounts under a mandate, with two gateways that share nothing but the cluster."""

from __future__ import annotations

import hashlib
import itertools
import json
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import hvac
import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from harness import Cluster, Launcher, eventually
from transit_client import MANAGER, ROLE, TOKEN, Transit, b64, payload, start_gateway

TEXT = {"plaintext": "YQ=="}
INPUT = {"input": "YQ=="}
CONTEXT = {"context": b64(b"tenant")}
_numbers = itertools.count()


@pytest.fixture(scope="module")
def prefix(cluster: Cluster) -> str:
    return cluster.give_mandate("--quick-deletion")


@pytest.fixture(scope="module")
def first(module_launch: Launcher, prefix: str) -> Transit:
    return start_gateway(module_launch, f"--key-prefix={prefix}", "--key-manager=gateway=transit")


@pytest.fixture(scope="module")
def second(cluster: Cluster, prefix: str) -> Iterator[Transit]:
    with tempfile.TemporaryDirectory(prefix="quorate-") as folder:
        launch = Launcher(cluster, Path(folder))
        yield start_gateway(launch, f"--key-prefix={prefix}", MANAGER)
        launch.close()


@pytest.fixture
def name() -> str:
    return f"made-{next(_numbers)}"


def read(transit: Transit, path: str, method: str = "GET") -> Any:
    response = transit.request(method, path)
    assert response.status_code == 200, response.text
    return response.json()["data"]


def refusal(transit: Transit, path: str, method: str = "PUT", **body: Any) -> str:
    response = transit.request(method, path, body)
    assert not response.ok, response.text
    return f"{response.status_code} {response.text}"


def state(cluster: Cluster, key: str) -> str:
    keys = json.loads(cluster.operator("--output=json", "key", "list", f"--prefix={key}"))
    return next(listed["state"] for listed in keys if listed["name"] == key)


def delete(transit: Transit, path: str) -> None:
    transit.write(f"{path}/config", deletion_allowed=True)
    assert transit.request("DELETE", path).status_code == 204


@pytest.mark.large
def test_recreated_key_is_found_after_a_recovery(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path / "cluster")
    launch = Launcher(cluster, tmp_path)
    try:
        cluster.start()
        prefix = cluster.give_mandate("--quick-deletion")
        transit, deleted = start_gateway(launch, f"--key-prefix={prefix}", MANAGER), f"{prefix}transit.1/k.1"
        cluster.operator("key", "create", "gone", "--purpose=decrypt", "--client=client", "--quick-deletion")
        cluster.operator("key", "schedule-deletion", "gone", "--after=1s", "--yes")
        transit.write("encrypt/k", **TEXT)
        cluster.client("key", "schedule-deletion", deleted, "--after=1s", "--yes")
        transit.server.restart()
        ciphertext = transit.write("encrypt/k", **TEXT)["ciphertext"]
        eventually(lambda: state(cluster, deleted) == "destroyed")
        cluster.rescue()
        cluster.operator("mandate", "give", prefix, "--client=client", "--quota=9")
        transit.server.restart()
        assert transit.write("decrypt/k", ciphertext=ciphertext)["plaintext"] == TEXT["plaintext"]
        # The operator's pin of a key that was left out gives way.
        cluster.create_key(name="gone")
    finally:
        launch.close()
        cluster.kill()


def test_deleted_name_gives_a_new_key(
    cluster: Cluster, prefix: str, first: Transit, second: Transit, name: str
) -> None:
    old = first.write(f"encrypt/{name}", **TEXT)["ciphertext"]
    assert second.write(f"decrypt/{name}", ciphertext=old) == TEXT
    assert "deletion is not allowed" in refusal(first, f"keys/{name}", "DELETE")
    delete(first, f"keys/{name}")
    changes = [line for line in first.server.log().splitlines() if f'/{name}"' in line and "asks" in line]
    assert "create_key" in changes[0] and "delete_key" in changes[-1]
    assert all("transit.token=crm" in line for line in changes)
    assert second.request("GET", f"keys/{name}").status_code == 404
    refusal(second, f"decrypt/{name}", ciphertext=old)

    # The week before the destruction undoes a mistake.
    own_name = f"{prefix}transit.1/{name}.1"
    cluster.client("key", "cancel-deletion", own_name)
    assert eventually(lambda: second.write(f"decrypt/{name}", ciphertext=old)) == TEXT

    cluster.client("key", "schedule-deletion", own_name, "--after=1s", "--yes")
    for _ in range(2):
        first.write(f"keys/{name}")
        delete(first, f"keys/{name}")
    new = first.write(f"encrypt/{name}", **TEXT)["ciphertext"]
    eventually(lambda: state(cluster, own_name) == "destroyed")
    second.server.restart()
    assert second.write(f"decrypt/{name}", ciphertext=new) == TEXT
    assert "invalid ciphertext" in refusal(second, f"decrypt/{name}", ciphertext=old)
    assert read(second, "keys", "LIST")["keys"].count(name) == 1


def test_rivals_create_one_key(first: Transit, second: Transit, name: str) -> None:
    with ThreadPoolExecutor(6) as pool:
        rows = list(pool.map(lambda side: side.write(f"encrypt/{name}", **TEXT), [first, second] * 3))
    assert [
        row["plaintext"] for row in first.write(f"decrypt/{name}", batch_input=rows)["batch_results"]
    ] == ["YQ=="] * 6


@pytest.mark.parametrize(("purpose", "generation"), [("wrap", 1), ("sign", 2)])
def test_interrupted_creation_is_finished_or_passed_over(
    cluster: Cluster, prefix: str, first: Transit, name: str, purpose: str, generation: int
) -> None:
    cluster.client("key", "create", f"{prefix}transit.1/{name}.1", f"--purpose={purpose}")
    assert first.request("GET", f"keys/{name}").status_code == 404
    assert first.write(f"keys/{name}", derived=True)["derived"]
    ciphertext = first.write(f"encrypt/{name}", **TEXT, **CONTEXT)["ciphertext"]
    assert f"{name}.{generation}".encode() in payload(ciphertext)


def test_nodes_refuse_versions_below_the_minimum(
    cluster: Cluster, prefix: str, first: Transit, second: Transit, name: str
) -> None:
    old = first.write(f"encrypt/{name}", **TEXT)["ciphertext"]
    mac = first.write(f"hmac/{name}", **INPUT)["hmac"]
    first.write(f"keys/{name}/rotate")
    newer = first.write(f"hmac/{name}", **INPUT)["hmac"]
    assert newer.startswith("vault:v2:") and payload(newer) != payload(mac)
    assert second.write(f"verify/{name}", **INPUT, hmac=mac)["valid"]

    first.write(f"keys/{name}/config", min_decryption_version=2)
    eventually(lambda: "too old" in refusal(second, f"decrypt/{name}", ciphertext=old))
    assert "too old" in refusal(second, f"verify/{name}", **INPUT, hmac=mac)
    with pytest.raises(RuntimeError, match="disabled"):
        cluster.client("decrypt", "--context=protocol=transit", stdin=payload(old))
    companion = f"{prefix}transit.1/{name}.1.mac"
    with pytest.raises(RuntimeError, match="disabled"):
        cluster.client("derive", f"--key={companion}", "--key-version=1", stdin=b"a")

    second.write(f"keys/{name}/config", min_decryption_version=1)
    assert second.write(f"decrypt/{name}", ciphertext=old) == TEXT
    assert second.write(f"verify/{name}", **INPUT, hmac=mac)["valid"]
    delete(first, f"keys/{name}")
    assert state(cluster, companion) == "pending-deletion"


def test_disabled_mount_destroys_only_what_allows_it(
    cluster: Cluster, prefix: str, first: Transit, second: Transit
) -> None:
    system = hvac.Client(first.url, TOKEN).sys
    system.enable_secrets_engine("transit", "team/eu", description="Europe")
    old = second.write("/team/eu/encrypt/kept", **TEXT)["ciphertext"]
    first.write("/team/eu/keys/doomed")
    first.write("/team/eu/keys/doomed/config", deletion_allowed=True)
    assert read(second, "/sys/mounts")["team/eu/"]["description"] == "Europe"
    assert read(second, "/team/eu/keys", "LIST")["keys"] == ["doomed", "kept"]
    assert first.request("GET", "keys/kept").status_code == 404

    assert "not destroyed (1)" in system.disable_secrets_engine("team/eu")["warnings"][0]
    states = [state(cluster, f"{prefix}team/eu.1/{key}.1") for key in ("kept", "doomed")]
    assert states == ["disabled", "pending-deletion"]
    eventually(lambda: refusal(second, "/team/eu/encrypt/kept", **TEXT).startswith("404"))
    system.enable_secrets_engine("transit", "team/eu")
    assert second.request("LIST", "/team/eu/keys").status_code == 404
    assert "not found" in refusal(second, "/team/eu/decrypt/kept", ciphertext=old)

    # The manual's way back.
    cluster.client("key", "describe", f"{prefix}team/eu.mount", "--tag=transit.generation=1")
    first.write("/team/eu/keys/kept/soft-delete-restore")
    assert eventually(lambda: second.write("/team/eu/decrypt/kept", ciphertext=old)) == TEXT


def test_operators_keys_stay_out_of_reach(cluster: Cluster, launch: Launcher, name: str) -> None:
    transit = start_gateway(launch, f"--key-prefix={cluster.give_mandate()}", MANAGER)
    key = cluster.create_key("wrap")
    ciphertext = transit.write(f"encrypt/{key}", **TEXT)["ciphertext"]
    assert "only operators" in refusal(transit, f"keys/{key}/config", deletion_allowed=True)
    assert "only operators" in refusal(transit, f"keys/{key}", "DELETE")
    assert "quorate key rotate" in refusal(transit, f"keys/{key}/rotate")

    # A later key of operators does not take a caller's name.
    own = transit.write(f"encrypt/{name}", **TEXT)["ciphertext"]
    cluster.create_key("wrap", name)
    transit.server.restart()
    assert transit.write(f"decrypt/{name}", ciphertext=own) == TEXT

    assert transit.request("DELETE", "/sys/mounts/transit").ok
    assert transit.write(f"decrypt/{key}", ciphertext=ciphertext) == TEXT
    assert refusal(transit, "keys/another").startswith("404")


def test_only_key_managers_change_keys(second: Transit, name: str) -> None:
    second.write(f"keys/{name}")
    token = hvac.Client(second.url).auth.approle.login(**ROLE)["auth"]["client_token"]
    for method, path, body, status in [
        ("PUT", f"encrypt/{name}", TEXT, 200),
        ("PUT", f"keys/{name}", {}, 200),
        ("PUT", f"keys/{name}/config", {"deletion_allowed": False}, 200),
        ("PUT", f"keys/{name}/config", {"deletion_allowed": True}, 403),
        ("PUT", f"keys/{name}/rotate", {}, 403),
        ("DELETE", f"keys/{name}/soft-delete", {}, 403),
        ("DELETE", f"keys/{name}", {}, 403),
        ("PUT", "keys/mistyped", {}, 403),
        ("PUT", "encrypt/mistyped", TEXT, 400),
        ("PUT", "/sys/mounts/new", {"type": "transit"}, 403),
        ("DELETE", "/sys/mounts/transit", {}, 403),
    ]:
        assert second.request(method, path, body, token).status_code == status, path


def test_overdue_key_rotates_at_its_next_use(
    cluster: Cluster, prefix: str, first: Transit, name: str
) -> None:
    assert first.write(f"keys/{name}", auto_rotate_period="720h")["auto_rotate_period"] == 720 * 3600
    assert first.write(f"encrypt/{name}", **TEXT)["key_version"] == 1
    # The door takes no period below an hour.
    cluster.client("key", "describe", f"{prefix}transit.1/{name}.1", "--tag=transit.auto_rotate_period=1")
    eventually(lambda: first.write(f"encrypt/{name}", **TEXT)["key_version"] == 2)


def test_convergent_ciphertexts_have_the_documented_format(
    cluster: Cluster, prefix: str, first: Transit, second: Transit, name: str
) -> None:
    ciphertext = first.write(f"encrypt/{name}", **TEXT, **CONTEXT, convergent_encryption=True)["ciphertext"]
    items = [{**TEXT, **CONTEXT}, {**TEXT, "context": "YQ=="}, {"plaintext": "", **CONTEXT}]
    rows = [row["ciphertext"] for row in second.write(f"encrypt/{name}", batch_input=items)["batch_results"]]
    assert rows[0] == ciphertext and len(set(rows)) == 3

    def derive(label: str, data: bytes) -> bytes:
        pairs = ("protocol=transit", "transit.context=tenant", f"quorate.convergent={label}")
        key = f"{prefix}transit.1/{name}.1"
        options = (f"--key={key}", "--key-version=1", *(f"--context={pair}" for pair in pairs))
        return bytes.fromhex(cluster.client("derive", *options, "--encoding=hex", stdin=data).decode())[:32]

    iv = derive("iv", hashlib.sha512(b"a").digest())
    head = b"QTC1" + iv
    assert payload(ciphertext) == head + AESGCM(derive("key", iv)).encrypt(bytes(12), b"a", head)

    first.write(f"keys/{name}/rotate")
    rewrapped = first.write(f"rewrap/{name}", ciphertext=ciphertext, **CONTEXT)["ciphertext"]
    assert rewrapped == first.write(f"encrypt/{name}", **TEXT, **CONTEXT)["ciphertext"] != ciphertext
    assert first.write(f"encrypt/{name}", **TEXT, **CONTEXT, key_version=1)["ciphertext"] == ciphertext
    assert second.write(f"decrypt/{name}", ciphertext=ciphertext, **CONTEXT) == TEXT
    assert second.write(f"decrypt/{name}", ciphertext=rewrapped, **CONTEXT) == TEXT
    for wrong in (rows[1], f"vault:v1:{b64(payload(ciphertext)[:-1])}", f"vault:v1:{b64(head)}"):
        assert refusal(second, f"decrypt/{name}", ciphertext=wrong, **CONTEXT).startswith("400")


def test_operators_derive_key_converges_on_request(cluster: Cluster, first: Transit) -> None:
    key = cluster.create_key("derive")
    body = {**TEXT, **CONTEXT, "convergent_encryption": True}
    ciphertext = first.write(f"encrypt/{key}", **body)["ciphertext"]
    assert first.write(f"encrypt/{key}", **body)["ciphertext"] == ciphertext
    assert first.write(f"decrypt/{key}", ciphertext=ciphertext, **CONTEXT) == TEXT
    assert "does not support encryption" in refusal(first, f"encrypt/{key}", **TEXT, **CONTEXT)


def test_unread_fields_get_a_warning(first: Transit, name: str) -> None:
    body = {"batch_input": [{**TEXT, "contxt": "YQ=="}], **CONTEXT, "\u202e": 1, "padding_scheme": "oaep"}
    warnings = first.request("PUT", f"encrypt/{name}", body).json()["warnings"]
    assert warnings == [
        "Endpoint ignored these unrecognized parameters: [context contxt padding_scheme \\u{202e}]"
    ]
    with pytest.raises(hvac.exceptions.InvalidRequest, match="X-Vault-Namespace"):
        hvac.Client(first.url, TOKEN, namespace="team").secrets.transit.read_key(name)
