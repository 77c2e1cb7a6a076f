"""Hybrid keys at every door, and with age, on five nodes with a threshold of three."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

import boto3
import hvac
import pytest
from botocore.exceptions import ClientError
from grpc import StatusCode
from kmip.core.enums import SecretDataType
from kmip.pie.objects import SecretData

import test_api
import test_kms2
import test_xks
from harness import BIN, Cluster, Launcher, eventually, free_port, program, run
from test_kmip import Kmip
from test_plugins import TOFU
from transit_client import TOKEN, b64, payload, start_gateway
from xks_client import XksError

SECRET = b"password: correct horse\n"
# The bytes that five nodes add to a ciphertext of `decrypt`.
SLOTS = 5 * 1120

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")
messages, stubs = test_kms2.messages, test_api.stubs


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster with the hybrid keys `wrap` and `decrypt`."""
    cluster = Cluster(tmp_path_factory.mktemp("hybrid"), nodes=5, threshold=3)
    try:
        cluster.start()
        for purpose in ("wrap", "decrypt"):
            cluster.create_hybrid_key(purpose, purpose)
        yield cluster
    finally:
        cluster.kill()


@pytest.fixture(autouse=True)
def workplace(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(BIN), prepend=os.pathsep)


def was_used(cluster: Cluster, file: str) -> bool:
    found = json.loads(cluster.operator("--output=json", "audit", "find", file))
    return bool(found["items"]) and all(item["total"] > 0 for item in found["items"])


@pytest.mark.parametrize(("purpose", "growth"), [("wrap", 0), ("decrypt", SLOTS)])
def test_transit_rewraps_to_a_hybrid_version(
    cluster: Cluster, launch: Launcher, purpose: str, growth: int
) -> None:
    gateway, key = start_gateway(launch), cluster.create_key(purpose)
    transit = hvac.Client(gateway.url, TOKEN).secrets.transit
    old = transit.encrypt_data(key, b64(SECRET))["data"]["ciphertext"]
    assert "hybrid_versions" not in transit.read_key(key)["data"]
    cluster.operator("key", "rotate", key, "--hybrid")
    new = transit.rewrap_data(key, old)["data"]["ciphertext"]
    assert new.startswith("vault:v2:") and len(payload(new)) == len(payload(old)) + growth
    assert transit.read_key(key)["data"]["hybrid_versions"] == [2]
    assert transit.rewrap_data(key, new, key_version=2)["warnings"] is None
    assert "version 1 is not hybrid" in transit.rewrap_data(key, new, key_version=1)["warnings"][0]
    # More items than one request to the nodes carries for a hybrid version.
    batch = [{"ciphertext": old}] + [{"ciphertext": new}] * 200
    results = gateway.write(f"decrypt/{key}", batch_input=batch)["batch_results"]
    assert [result["plaintext"] for result in results] == [b64(SECRET)] * 201
    if growth:
        response = gateway.request("PUT", f"encrypt/{key}", {"batch_input": [{"plaintext": ""}] * 3000})
        assert response.status_code == 413 and "room for 2995 items" in response.text


def test_doors_tell_when_a_key_only_unwraps(cluster: Cluster, launch: Launcher, messages: ModuleType) -> None:
    kubernetes = test_kms2.Plugin(launch, messages, "wrap")
    aws, _ = test_xks.start(launch)
    transit = start_gateway(launch)
    kubernetes.await_health("ok")
    seed, volume = kubernetes.call("Encrypt", plaintext=SECRET), aws.encrypt("wrap", SECRET)
    field = transit.write("encrypt/wrap", plaintext=b64(SECRET))["ciphertext"]
    eventually(lambda: test_xks.health(aws) == ["ACTIVE"] * 5)
    with cluster.nodes_stopped(4, 5):
        kubernetes.await_health("no quorum to encrypt: key wrap needs 4 nodes")
        # With the id, an API server goes on writing under its seed.
        assert kubernetes.call("Status").key_id == seed.key_id
        assert kubernetes.decrypt(seed) == aws.decrypt("wrap", volume) == SECRET
        assert transit.write("decrypt/wrap", ciphertext=field)["plaintext"] == b64(SECRET)
        assert transit.request("GET", "/sys/health").status_code == 200
        with pytest.raises(XksError, match=r"^503"):
            aws.encrypt("wrap", SECRET)
        with pytest.raises(RuntimeError, match=r"^503"):
            transit.write("encrypt/wrap", plaintext=b64(SECRET))
        eventually(lambda: "no quorum to encrypt" in test_xks.health(aws))
    kubernetes.await_health("ok")
    eventually(lambda: aws.encrypt("wrap", SECRET))


def test_kubernetes_refuses_a_hybrid_key_that_decrypts(launch: Launcher, messages: ModuleType) -> None:
    plugin = test_kms2.Plugin(launch, messages, "decrypt")
    status = plugin.call("Status")
    assert "with the purpose wrap" in status.healthz and not status.key_id
    with test_api.fails(StatusCode.FAILED_PRECONDITION, "with the purpose wrap"):
        plugin.call("Encrypt", plaintext=SECRET)


def test_aws_api_returns_only_blobs_that_it_takes(launch: Launcher, monkeypatch: pytest.MonkeyPatch) -> None:
    port, file = free_port(), launch.path / "credentials"
    run("quorate-gateway", "aws-credentials", "--credentials-file", file, "--name=default")
    launch.gateway("aws-kms", f"--listen=127.0.0.1:{port}", "--credentials-file", file, endpoint=port)
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(file))
    kms = boto3.Session(region_name="eu-west-1").client("kms", endpoint_url=f"http://127.0.0.1:{port}")
    data_key = kms.generate_data_key(KeyId="decrypt", KeySpec="AES_256")
    moved = kms.re_encrypt(CiphertextBlob=data_key["CiphertextBlob"], DestinationKeyId="wrap")
    assert kms.decrypt(CiphertextBlob=moved["CiphertextBlob"])["Plaintext"] == data_key["Plaintext"]
    long = kms.encrypt(KeyId="wrap", Plaintext=bytes(4096))["CiphertextBlob"]
    with pytest.raises(ClientError, match=r"InvalidKeyUsageException.*allows 6144"):
        kms.re_encrypt(CiphertextBlob=long, DestinationKeyId="decrypt")


@pytest.mark.usefixtures("stubs")
def test_api_publishes_no_point_alone(launch: Launcher) -> None:
    api = test_api.Api(launch)
    public_key = api.json("GetKey", key="decrypt").public_key
    assert public_key.startswith(b"QENK") and len(public_key) > 5 * 1184
    wrapped = api.grpc("Wrap", key="wrap", plaintext=SECRET).wrapped
    assert api.grpc("Unwrap", key="wrap", version=1, wrapped=wrapped).plaintext == SECRET
    for key in ("wrap", "decrypt"):
        ciphertext = api.stream("EncryptStream", SECRET, key=key)
        assert api.stream("DecryptStream", ciphertext, piece=500, key=key) == SECRET
    most = 2 * test_api.MIB // SLOTS
    ciphertexts = api.json("EncryptBatch", key="decrypt", plaintexts=[b""] * most).ciphertexts
    results = api.json("DecryptBatch", ciphertexts=ciphertexts).results
    assert [result.error for result in results] == [""] * most
    with test_api.fails(StatusCode.OUT_OF_RANGE, f"room for {most} items"):
        api.grpc("EncryptBatch", key="decrypt", plaintexts=[b""] * (most + 1))


def test_kmip_registers_under_a_hybrid_key(cluster: Cluster, launch: Launcher) -> None:
    with Kmip(launch, "--key", cluster.create_key("derive"), "--wrap-key=wrap").connect() as client:
        assert client.get(client.register(SecretData(SECRET, SecretDataType.PASSWORD))).value == SECRET


@pytest.mark.parametrize("key", ["wrap", "decrypt"])
def test_opentofu_reads_its_state(cluster: Cluster, key: str) -> None:
    env = {"QUORATE_HOME": str(cluster.home)}
    Path("main.tf").write_text(TOFU % key)
    run(program("tofu"), "apply", "-auto-approve", env=env)
    assert run("tofu", "output", "-raw", "password", env=env).stdout == b"correct horse"
    assert was_used(cluster, "terraform.tfstate")


def test_data_commands_move_between_hybrid_keys(cluster: Cluster) -> None:
    lines = cluster.client("datakey", "--key=decrypt", "--count=200")
    moved = cluster.client("reencrypt", "--key=wrap", "--jsonl", stdin=lines)
    opened = cluster.client("decrypt", "--jsonl", stdin=moved)
    plaintexts = [[json.loads(line)["plaintext"] for line in text.splitlines()] for text in (lines, opened)]
    assert len(plaintexts[0]) == 200 and plaintexts[0] == plaintexts[1]
    Path("a.qrt").write_bytes(cluster.client("encrypt", "--key=decrypt", "--armor", stdin=SECRET))
    assert cluster.client("decrypt", "a.qrt") == SECRET and was_used(cluster, "a.qrt")


def test_age_encrypts_offline_to_both_layers(cluster: Cluster) -> None:
    age, rage, sops = program("age"), program("rage"), program("sops")
    shown = run("quorate", "--home", cluster.home, "key", "show", "decrypt", "--age")
    assert b"too long for `age -R" in shown.stderr
    plain = shown.stdout.decode().strip()
    certified = run("age-plugin-quorate", "--home", cluster.home, "--recipient=decrypt").stdout.decode()
    Path("identity").write_bytes(cluster.client("key", "show", "decrypt", "--age-identity"))
    with cluster.coordinator_stopped():
        files = [
            run(writer, "-r", recipient, stdin=SECRET).stdout
            for writer in (age, rage)
            for recipient in (plain, certified.strip())
        ]
    files.append(run(age, "-e", "-i", "identity", stdin=SECRET).stdout)
    for file, reader in zip(files, (rage, rage, age, age, age), strict=True):
        assert len(file) > SLOTS and run(reader, "-d", "-i", "identity", stdin=file).stdout == SECRET
    Path("a.age").write_bytes(files[0])
    assert was_used(cluster, "a.age")
    name = "--filename-override=a.yaml"
    file = run(sops, "encrypt", name, "--age", plain, stdin=SECRET).stdout
    assert run(sops, "decrypt", name, stdin=file, env={"SOPS_AGE_KEY_FILE": "identity"}).stdout == SECRET


def test_age_lets_no_weaker_recipient_join(cluster: Cluster) -> None:
    age, rage, key = program("age"), program("rage"), cluster.create_key()
    old = cluster.client("key", "show", key, "--age").decode().strip()
    cluster.operator("key", "rotate", key, "--hybrid")
    new = cluster.client("key", "show", key, "--age").decode().strip()
    Path("identity").write_bytes(cluster.client("key", "show", key, "--age-identity"))

    def native(*options: str) -> str:
        return run("age-keygen", "-y", stdin=run("age-keygen", *options).stdout).stdout.decode().strip()

    for recipients in (("-r", old), ("-r", new, "-r", native("-pq"))):
        file = run(age, *recipients, stdin=SECRET).stdout
        assert run(age, "-d", "-i", "identity", stdin=file).stdout == SECRET
    for tool in (age, rage):
        for weaker in (old, native()):
            result = run(tool, "-r", new, "-r", weaker, stdin=SECRET, check=False)
            assert result.returncode != 0 and not result.stdout
            assert b"quantum" in result.stderr or b"not hybrid" in result.stderr, result.stderr


@pytest.mark.large
def test_benchmark_compares_in_turns(cluster: Cluster) -> None:
    keys = ("--key=wrap", "--against", cluster.create_key("wrap"), "--seconds=0", "--batch=8")
    rows = json.loads(cluster.client("--output=json", "bench", "compare", *keys))["ratios"]
    assert {row["operation"] for row in rows} == {"unwrap", "batch-unwrap", "wrap", "stream"}
    for row in rows:
        assert row["ratio"] == pytest.approx(
            row["key"]["items_per_second"] / row["against"]["items_per_second"]
        )
        assert row["key"]["measured"]["served"] == row["against"]["measured"]["served"] == row["at_once"]
