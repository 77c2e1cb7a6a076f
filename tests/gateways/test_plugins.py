"""The plugins with their tools: Clevis, OpenTofu and cosign."""

from __future__ import annotations

import base64
import hashlib
import json
import os
import shlex
import socket
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA
from cryptography.hazmat.primitives.asymmetric.padding import PKCS1v15
from cryptography.hazmat.primitives.hashes import SHA256, SHA512
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from harness import BIN, ROOT, RSA, Cluster, Launcher, program, run
from manual import blocks, section, steps
from postgres import Postgres
from transit_client import b64, start_gateway

TOFU = """
terraform {
  encryption {
    key_provider "external" "quorate" {
      command = ["quorate-gateway", "opentofu", "--key", "%s", "--context", "stack=test"]
    }
    method "aes_gcm" "quorate" { keys = key_provider.external.quorate }
    state { method = method.aes_gcm.quorate }
  }
}
output "password" { value = "correct horse" }
"""


@pytest.fixture(autouse=True)
def workplace(cluster: Cluster, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("QUORATE_HOME", str(cluster.home))
    monkeypatch.setenv("PATH", f"{BIN}:{ROOT}/deploy/clevis", prepend=":")
    # cosign would fetch Sigstore's public roots. This port refuses every connection.
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        for name in ("TUF_MIRROR", "HTTPS_PROXY", "HTTP_PROXY"):
            monkeypatch.setenv(name, f"http://127.0.0.1:{closed.getsockname()[1]}")
        yield


def check_that_the_quorum_decides(cluster: Cluster, key: str, use: Callable[[], bool]) -> None:
    assert use()
    with cluster.grant_withdrawn(key), pytest.raises(RuntimeError, match=r"not\s+granted"):
        use()
    cluster.refresh(key)
    cluster.rotate(key)
    assert use()
    with cluster.quorum_lost(), pytest.raises(RuntimeError, match=r"no\s+quorum"):
        use()


def test_clevis_decrypts_with_a_quorum(cluster: Cluster) -> None:
    clevis = program("clevis")
    key = cluster.create_key()
    secret = b"\0{ secret\n"
    encrypt = (clevis, "encrypt", "quorate", json.dumps({"key": key, "id": '"é" $HOME'}))
    with cluster.grant_withdrawn(key), pytest.raises(RuntimeError, match="not granted"):
        run(*encrypt, stdin=secret)
    jwe = run(*encrypt, stdin=secret).stdout + b"\r\n"
    # Bound disks keep this header for years.
    pin = json.loads(base64.urlsafe_b64decode(jwe.split(b".")[0] + b"=="))["clevis"]["quorate"]
    ciphertext = base64.urlsafe_b64decode(pin["ciphertext"] + "==")
    assert b"A256GCM" in cluster.client("decrypt", "--context", f"clevis.id={pin['id']}", stdin=ciphertext)
    check_that_the_quorum_decides(cluster, key, lambda: run(clevis, "decrypt", stdin=jwe).stdout == secret)


def test_clevis_binds_a_luks_volume(cluster: Cluster) -> None:
    program("clevis-luks-bind")
    cryptsetup = program("cryptsetup")
    Path("passphrase").write_text("recovery passphrase")
    Path("disk").touch()
    os.truncate("disk", 20 << 20)
    run(
        cryptsetup,
        "luksFormat",
        "-q",
        "--pbkdf=pbkdf2",
        "--pbkdf-force-iterations=1000",
        "disk",
        "passphrase",
    )
    key = cluster.create_key("wrap")
    config = json.dumps({"key": key, "id": "web-1"})

    def opens(slot: int) -> bool:
        passphrase = run("clevis", "luks", "pass", "-d", "disk", "-s", str(slot)).stdout
        test = (cryptsetup, "open", "--test-passphrase", f"-S{slot}", "disk")
        return run(*test, stdin=passphrase).returncode == 0

    run("clevis", "luks", "bind", "-y", "-d", "disk", "-k", "passphrase", "quorate", config)
    assert opens(1)
    cluster.rotate(key)
    for step in steps(section("gateways/clevis", "Key rotation")):
        line = step.command.replace("/dev/sdb1", "disk").replace('"disks"', f'"{key}"')
        # These options answer the questions at a terminal.
        line = line.replace(" bind ", " bind -y -k passphrase ").replace(" unbind ", " unbind -f ")
        run("bash", "-o", "pipefail", "-c", line)
    cluster.operator("key", "disable", key, "--version=1")
    assert opens(2)


def test_opentofu_state_needs_a_quorum(cluster: Cluster) -> None:
    tofu = program("tofu")
    key = cluster.create_key("wrap")
    Path("main.tf").write_text(TOFU % key)
    run(tofu, "apply", "-auto-approve")
    state = Path("terraform.tfstate").read_text()
    assert "correct horse" not in state
    [metadata] = json.loads(state)["meta"].values()
    ciphertext = json.loads(base64.b64decode(metadata))["external_data"]["quorate_ciphertext"]
    context = ("--context=protocol=opentofu", "--context=stack=test")
    assert len(cluster.client("decrypt", *context, stdin=base64.b64decode(ciphertext))) == 32
    with pytest.raises(RuntimeError, match=f"belongs to key {key}"):
        run("quorate-gateway", "opentofu", "--key", cluster.create_key(), stdin=base64.b64decode(metadata))
    output = (tofu, "output", "-no-color", "-raw", "password")
    check_that_the_quorum_decides(cluster, key, lambda: run(*output).stdout == b"correct horse")


class Stack:
    """A configuration from the manual's blocks, with a key of its own in place of `demo`."""

    def __init__(self, name: str, key: str) -> None:
        self.path, self.key = Path(name), key
        self.path.mkdir()

    def write(self, **files: str) -> None:
        for name, text in files.items():
            (self.path / f"{name}.tf").write_text(text.replace('"demo"', f'"{self.key}"'))

    def run(self, line: str, workspace: str = "default") -> str:
        env = {"TF_WORKSPACE": workspace, "TF_CLI_ARGS": "-no-color"}
        return run(*shlex.split(line), stdin=b"yes\n", cwd=self.path, env=env).stdout.decode()


@pytest.mark.large
def test_opentofu_moves_remote_states_as_the_manual_says(cluster: Cluster, postgres: Postgres) -> None:
    program("tofu")
    key, other = cluster.create_key("wrap"), cluster.create_key("wrap")
    [encryption], [reading], [marker], [moving] = (
        blocks(section("gateways/opentofu", title), "hcl")
        for title in (
            "Try it",
            "Read another configuration's state",
            "Key rotation",
            "Move to another key or context",
        )
    )
    rewrite, disable, check = steps(section("gateways/opentofu", "Key rotation"))
    database = f"host={postgres.path} port={postgres.port} user=admin dbname={postgres.create_database()}"
    connection = f'conn_str = "{database} sslmode=disable"'
    writer, reader = Stack("writer", key), Stack("reader", key)
    writer.write(
        backend=f'terraform {{\nbackend "pg" {{ {connection} }}\n}}',
        encryption=encryption,
        output='output "password" { value = "correct horse" }',
    )
    # The reader's own state has a provider of the same name as the writer's, with another context.
    own = encryption.replace("stack=network", "stack=reader")
    reader.write(
        encryption=own.replace("encryption {\n", f"encryption {{\n{reading}"),
        source=f"""
        data "terraform_remote_state" "network" {{
          backend = "pg"
          config = {{ {connection} }}
        }}
        output "password" {{ value = data.terraform_remote_state.network.outputs.password }}""",
    )
    writer.run("tofu init")
    writer.run("tofu workspace new staging", "staging")
    for workspace in ("default", "staging"):
        writer.run("tofu apply", workspace)

    cluster.rotate(key)
    assert "correct horse" in reader.run("tofu plan")
    # An apply without changes leaves this workspace under the old version.
    writer.run("tofu apply", "staging")
    writer.write(marker=marker, pending='resource "terraform_data" "pending" {}')
    writer.run(rewrite.command)
    cluster.operator(*disable.command.replace("demo", key).split()[1:])
    assert writer.run(check.command).splitlines() == check.shown
    assert "correct horse" in reader.run("tofu plan")
    with pytest.raises(RuntimeError, match="disabled"):
        writer.run(check.command, "staging")
    cluster.operator("key", "enable", key, "--version=1")

    # The second time, the default workspace has the resource already.
    cluster.rotate(key)
    for workspace in ("default", "staging"):
        writer.run(rewrite.command, workspace)
    for version in (1, 2):
        cluster.operator("key", "disable", key, f"--version={version}")
    for workspace in ("default", "staging"):
        assert writer.run(check.command, workspace).splitlines() == check.shown

    moving = moving.replace('"other"', f'"{other}"')
    writer.write(encryption=encryption.replace("state { method = method.aes_gcm.quorate }", moving))
    writer.run(rewrite.command)
    moved = encryption.replace('"demo", "--context", "stack=network"', f'"{other}"')
    writer.write(encryption=moved.replace('"quorate"', '"next"').replace(".quorate", ".next"))
    cluster.operator("key", "disable", key)
    assert writer.run("tofu output -raw password") == "correct horse"


def test_opentofu_writes_only_what_it_can_read(cluster: Cluster) -> None:
    key = cluster.create_key()
    cluster.grant(key, "--context", "stack=own")
    provider = ("quorate-gateway", "opentofu", "--key", key, "--context")
    run(*provider, "stack=own", stdin=b"null")
    with pytest.raises(RuntimeError, match="refused"):
        run(*provider, "stack=other", stdin=b"null")


def test_cosign_signs_with_a_quorum(cluster: Cluster) -> None:
    cosign = program("cosign")
    key = cluster.create_key("sign")
    reference = f"--key=quorate://{key}"
    Path("blob").write_bytes(b"release")
    run(cosign, "signing-config", "create", "--out=no-log.json")
    run(cosign, "trusted-root", "create", "--out=no-roots.json")
    run(cosign, "public-key", reference, "--outfile=key.pem")
    sign = (
        cosign,
        "sign-blob",
        reference,
        "--signing-config=no-log.json",
        "--trusted-root=no-roots.json",
        "blob",
    )
    run(*sign, "--bundle=first.json")
    signature = json.loads(Path("first.json").read_text())["messageSignature"]["signature"]
    load_pem_public_key(Path("key.pem").read_bytes()).verify(base64.b64decode(signature), b"release")
    check_that_the_quorum_decides(cluster, key, lambda: b"Wrote" in run(*sign, "--bundle=later.json").stderr)

    verify = (cosign, "verify-blob", "--trusted-root=no-roots.json", "--insecure-ignore-tlog", "blob")
    run(*verify, "--bundle=first.json", "--key=key.pem")
    run(*verify, "--bundle=first.json", f"{reference}@1")
    with pytest.raises(RuntimeError, match="verification failed"):
        run(*verify, "--bundle=first.json", f"{reference}@2")


@pytest.mark.usefixtures("curve_keys")
@pytest.mark.parametrize(("provider", "size"), [("quorate", 7), ("quorate", 200_000), ("hashivault", 7)])
def test_cosign_signs_with_ecdsa(launch: Launcher, provider: str, size: int) -> None:
    sign_with_cosign(launch, provider, "p256", size, ECDSA(SHA256()))


@pytest.mark.usefixtures("rsa_key")
@pytest.mark.parametrize("provider", ["quorate", "hashivault"])
def test_cosign_signs_with_rsa(launch: Launcher, provider: str) -> None:
    sign_with_cosign(launch, provider, RSA, 200_000, PKCS1v15(), SHA256())


def sign_with_cosign(launch: Launcher, provider: str, key: str, size: int, *algorithm: Any) -> None:
    cosign = program("cosign")
    env = start_gateway(launch).env if provider == "hashivault" else {}
    reference = f"--key={provider}://{key}"
    blob = os.urandom(size)
    Path("blob").write_bytes(blob)
    run(cosign, "signing-config", "create", "--out=no-log.json")
    run(cosign, "trusted-root", "create", "--out=no-roots.json")
    files = ("--trusted-root=no-roots.json", "--bundle=bundle.json", "blob")
    run(cosign, "sign-blob", reference, "--signing-config=no-log.json", *files, env=env)
    signature = json.loads(Path("bundle.json").read_text())["messageSignature"]["signature"]
    pem = run(cosign, "public-key", reference, env=env).stdout
    load_pem_public_key(pem).verify(base64.b64decode(signature), blob, *algorithm)
    Path("key.pem").write_bytes(pem)
    run(cosign, "verify-blob", "--key=key.pem", "--insecure-ignore-tlog", *files)
    verify = (cosign, "verify-blob", reference, "--insecure-ignore-tlog", *files)
    if (provider, key) == ("hashivault", RSA):
        # cosign signs with PKCS#1 v1.5, but names no padding when it verifies, and Transit's default is PSS.
        with pytest.raises(RuntimeError, match="failed vault verification"):
            run(*verify, env=env)
    else:
        run(*verify, env=env)


@pytest.mark.usefixtures("curve_keys")
def test_sigstore_plugin_prefers_message_to_digest(cluster: Cluster) -> None:
    options = {"messageOptions": {"digest": b64(hashlib.sha256(b"release").digest())}}

    def call(method: str, message: bytes, key: str = "p256", hash_func: int = 5, **arguments: object) -> str:
        request = {
            "initOptions": {"keyResourceID": key, "hashFunc": hash_func},
            "methodName": method,
            method: arguments,
        }
        return run(
            "sigstore-kms-quorate", "v1", json.dumps(request), stdin=message, check=False
        ).stdout.decode()

    with cluster.digests_withdrawn("p256"):
        assert '"signature"' in call("signMessage", b"release", signOptions=options)
        assert "sign-digest" in call("signMessage", b"", signOptions=options)
    signed = json.loads(call("signMessage", b"", signOptions=options))["signMessage"]
    assert json.loads(call("verifySignature", b"release", **signed)) == {"verifySignature": {}}
    assert "errorMessage" in call("verifySignature", b"", **signed)
    assert "SHA-256 only" in call("signMessage", b"release", hash_func=7)
    assert "needs P-256" in call("publicKey", b"", key="secp256k1")


def test_sigstore_plugin_refuses_a_bare_digest(cluster: Cluster) -> None:
    call = {
        "initOptions": {"keyResourceID": cluster.create_key("sign")},
        "methodName": "signMessage",
        "signMessage": {"signOptions": {"messageOptions": {"digest": "AAAA"}}},
    }
    result = run("sigstore-kms-quorate", "v1", json.dumps(call), check=False)
    assert "Ed25519ph" in json.loads(result.stdout)["errorMessage"]


def plugin_call(key: str, method: str, message: bytes = b"", **arguments: object) -> Any:
    request = {"initOptions": {"keyResourceID": key, "hashFunc": 0}, "methodName": method, method: arguments}
    result = run("sigstore-kms-quorate", "v1", json.dumps(request), stdin=message, check=False)
    response = json.loads(result.stdout)
    return response.get(method, response.get("errorMessage"))


def test_sigstore_plugin_honours_the_hash_of_rsa(rsa_key: Any) -> None:
    options = {"messageOptions": {"hashFunc": 7}}
    signed = plugin_call(RSA, "signMessage", b"release", signOptions=options)
    rsa_key.verify(base64.b64decode(signed["signature"]), b"release", PKCS1v15(), SHA512())
    assert plugin_call(RSA, "verifySignature", b"release", verifyOptions=options, **signed) == {}
    assert isinstance(plugin_call(RSA, "verifySignature", b"release", **signed), str)
    assert "SHA-512" in plugin_call(RSA, "signMessage", signOptions={"messageOptions": {"hashFunc": 3}})


def test_sigstore_plugin_honours_hash_version_and_state(cluster: Cluster) -> None:
    key = cluster.create_key("sign")
    unhashed = {"messageOptions": {"digest": b64(b"release"), "hashFunc": 0}}
    signed = plugin_call(key, "signMessage", signOptions=unhashed)
    public = plugin_call(key, "publicKey")
    pem = base64.b64decode(public["publicKeyPEM"])
    load_pem_public_key(pem).verify(base64.b64decode(signed["signature"]), b"release")
    cluster.rotate(key)
    first = {"rpcOptions": {"keyVersion": "1"}}
    assert plugin_call(key, "publicKey", publicKeyOptions=first) == public != plugin_call(key, "publicKey")
    assert plugin_call(key, "verifySignature", b"release", verifyOptions=first, **signed) == {}
    assert plugin_call(key, "verifySignature", b"release", **signed) == {}
    assert "keyVersion 1" in plugin_call(f"{key}@2", "publicKey", publicKeyOptions=first)
    cluster.operator("key", "disable", key, "--version=1")
    assert "is disabled" in plugin_call(f"{key}@1", "publicKey")
    assert "is disabled" in plugin_call(f"{key}@1", "verifySignature", b"release", **signed)
    assert "is disabled" in plugin_call(key, "verifySignature", b"release", **signed)
    second = plugin_call(key, "signMessage", signOptions=unhashed)
    cluster.operator("key", "ungrant", key, "--client=client")
    assert plugin_call(key, "verifySignature", b"release", **second) == {}
    assert "is disabled" in plugin_call(f"{key}@1", "verifySignature", b"release", **signed)


def test_cosign_creates_a_key_under_a_mandate(cluster: Cluster) -> None:
    generate = (program("cosign"), "generate-key-pair", "--kms")
    with pytest.raises(RuntimeError, match="mandate"):
        run(*generate, "quorate://nobody/release")
    key = f"{cluster.give_mandate()}release"
    assert "must be ed25519" in plugin_call(key, "createKey", algorithm="rsa-2048")
    run(*generate, f"quorate://{key}", env={"QUORATE_SIGSTORE_ALGORITHM": "ecdsa-p256"})
    created = Path("cosign.pub").read_bytes()
    assert created == cluster.client("key", "show", key, "--pem")
    assert b'"ES256"' in cluster.client("key", "show", key, "--jwk")
    assert plugin_call(key, "createKey", algorithm="ed25519") == {"publicKeyPEM": b64(created)}


def test_opentofu_moves_by_a_fallback_of_the_old_name(cluster: Cluster) -> None:
    tofu = program("tofu")
    old, new = cluster.create_key("wrap"), cluster.create_key("wrap")
    Path("main.tf").write_text(TOFU % old)
    run(tofu, "apply", "-auto-approve")
    Path("main.tf").write_text(TOFU % new)
    with pytest.raises(RuntimeError, match=r"under\s+another\s+name"):
        run(tofu, "apply", "-auto-approve", "-no-color")
    moving = f"""
    key_provider "external" "next" {{ command = ["quorate-gateway", "opentofu", "--key", "{new}"] }}
    method "aes_gcm" "next" {{ keys = key_provider.external.next }}
    state {{
      method = method.aes_gcm.next
      fallback {{ method = method.aes_gcm.quorate }}
    }}"""
    Path("main.tf").write_text((TOFU % old).replace("state { method = method.aes_gcm.quorate }", moving))
    run(tofu, "apply", "-auto-approve")
    moved = (TOFU % new).replace(', "--context", "stack=test"', "")
    Path("main.tf").write_text(moved.replace('"quorate"', '"next"').replace(".quorate", ".next"))
    cluster.operator("key", "disable", old)
    assert run(tofu, "output", "-raw", "password").stdout == b"correct horse"
