"""Tokens, key sets, and the versions that sign and verify."""

from __future__ import annotations

import base64
import json
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from harness import Cluster, Launcher, program, run


def decode(part: str) -> bytes:
    return base64.urlsafe_b64decode(part + "==")


def key_set(cluster: Cluster, key: str, *options: str) -> dict[str, dict[str, str]]:
    keys = json.loads(cluster.client("key", "show", key, "--jwks", *options))["keys"]
    return {jwk["kid"]: jwk for jwk in keys}


def verified(token: bytes, keys: dict[str, dict[str, str]]) -> tuple[str, bytes]:
    """Verifies a token as a relying party does, and returns its key id and claims."""
    header, claims, signature = token.decode().strip().split(".")
    fields = json.loads(decode(header))
    jwk = keys[fields["kid"]]
    assert fields["alg"] == jwk["alg"]
    public = Ed25519PublicKey.from_public_bytes(decode(jwk["x"]))
    public.verify(decode(signature), f"{header}.{claims}".encode())
    return fields["kid"], decode(claims)


def test_rotation_tells_when_no_version_signs(cluster: Cluster) -> None:
    key = cluster.create_key("sign")
    cluster.operator("key", "require", key, "--publish-ahead")
    cluster.operator("key", "disable", key, "--version=1")
    assert b"no version signs" in cluster.operator("key", "rotate", key)
    assert b"version 2 signs" in cluster.operator("key", "rotate", key)
    assert cluster.client("jwt", "--key", key, stdin=b"{}").count(b".") == 2


def test_version_is_published_a_rotation_before_it_signs(cluster: Cluster) -> None:
    key = cluster.create_key("sign")

    def signer(keys: dict[str, dict[str, str]]) -> str:
        return verified(cluster.client("jwt", "--key", key, "--expires=5m", stdin=b"{}"), keys)[0]

    def check_only_signer(number: int, newest: int) -> None:
        for version in set(range(1, newest + 1)) - {number}:
            with pytest.raises(RuntimeError, match="published ahead"):
                cluster.client("sign", "--key", key, f"--key-version={version}", "--out=-")

    [first] = cached = key_set(cluster, key)
    cluster.operator("key", "require", key, "--publish-ahead")
    assert b"version 1 signs until the next rotation" in cluster.operator("key", "rotate", key)
    assert signer(cached) == first
    check_only_signer(1, newest=2)

    [second, _] = cached = key_set(cluster, key)
    cluster.rotate(key)
    assert signer(cached) == second
    assert json.loads(cluster.client("key", "show", key, "--jwk"))["kid"] == second
    check_only_signer(2, newest=3)

    cluster.operator("key", "disable", key, "--version=1")
    [third, kept] = cached = key_set(cluster, key)
    assert kept == second
    cluster.operator("key", "require", key, "--no-publish-ahead")
    assert signer(cached) == third


def test_token_keeps_its_claims_and_names_ed25519(cluster: Cluster) -> None:
    key = cluster.create_key("sign")
    claims = b'{"id": 123456789012345678901234567890, "exp": 1}'
    token = cluster.client("jwt", "--key", key, "--alg=Ed25519", stdin=claims)
    assert verified(token, key_set(cluster, key, "--alg=Ed25519"))[1] == claims
    for option, text, refusal in (
        ("--alg=ES256", claims, "EdDSA or Ed25519"),
        ("--expires=1m", claims, "remove them"),
        ("--expires=1m", b"[]", "no JSON object"),
        ("--typ=JWT", b'{"exp": null}', "exp is no number"),
        ("--typ=other", b'{"exp": "1800000000"}', "exp is no number"),
        ("--typ=JWT", b'{"exp": 1800000000000}', "exp is too large"),
        ("--expires=1m", b'{"nbf": 1800000000000}', "nbf is too large"),
    ):
        with pytest.raises(RuntimeError, match=refusal):
            cluster.client("jwt", "--key", key, option, stdin=text)


def test_retired_version_verifies_only_on_request(cluster: Cluster, tmp_path: Path) -> None:
    key = cluster.create_key("sign")
    cluster.client("sign", "--key", key, "--out", tmp_path / "signature")
    cluster.rotate(key)
    verify = ("verify", "--key", key, "--key-version=1", "--signature", tmp_path / "signature")
    cluster.client(*verify)
    cluster.operator("key", "disable", key, "--version=1")
    with pytest.raises(RuntimeError, match=r"exited with 5.*is disabled"):
        cluster.client(*verify)
    cluster.client(*verify, "--allow-retired")
    for form in ("--pem", "--ssh", "--jwk", "--raw", "--minisign"):
        with pytest.raises(RuntimeError, match=r"(?s)exited with 3.*disabled.*--allow-retired"):
            cluster.client("key", "show", key, "--version=1", form)
    assert b"PUBLIC KEY" in cluster.client("key", "show", key, "--version=1", "--pem", "--allow-retired")
    with cluster.coordinator_stopped():
        with pytest.raises(RuntimeError, match="is disabled"):
            cluster.client(*verify)
        with pytest.raises(RuntimeError, match="coordinator"):
            key_set(cluster, key)


def test_doors_offer_the_version_that_signs(cluster: Cluster, launch: Launcher) -> None:
    key = cluster.create_key("sign")
    cluster.operator("key", "require", key, "--publish-ahead")
    cluster.rotate(key)
    api, agent = launch.path / "api", launch.path / "agent"
    launch.gateway("api", "--socket", api, endpoint=api)
    launch.gateway("ssh-agent", "--socket", agent, "--key", key, endpoint=agent)

    def call(method: str, **fields: str) -> Any:
        url, body = f"localhost/v1/{method}", json.dumps({"key": key, **fields})
        return json.loads(run(program("curl"), "-sS", "--unix-socket", api, url, "-d", body).stdout)

    assert call("sign", message="aGk=")["version"] == call("get-signing-key")["key"]["version"] == 1
    offered = run(program("ssh-add"), "-L", env={"SSH_AUTH_SOCK": str(agent)}).stdout
    assert offered.split()[1] == cluster.client("key", "show", key, "--version=1", "--ssh").split()[1]
    cluster.rotate(key)
    assert call("sign", message="aGk=")["version"] == 2
