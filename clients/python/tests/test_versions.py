"""A rotation changes no result, and a token's times are seconds, on both engines."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from real import RealCluster, needs_programs

from quorate import AsyncClient, CiphertextError, Client, InvalidError, SignatureError

pytestmark = needs_programs
on_both = pytest.mark.parametrize("engine", ["native", "pure"], indirect=True)
KEYS = {"old-ids": "derive", "old-vault": "wrap", "old-release": "sign"}


@dataclass
class Earlier:
    """The results of the first versions."""

    secret: bytes
    wrapped: bytes
    signature: bytes


@pytest.fixture(scope="module")
def earlier(cluster: RealCluster) -> Earlier:
    for name, purpose in KEYS.items():
        cluster.operator("key", "create", name, f"--purpose={purpose}", "--client=client")
    cluster.operator("key", "describe", "old-ids", "--alias=current-ids")
    with Client.open(cluster.home) as client:
        results = Earlier(
            client.derive("old-ids", b"alice", version=1),
            client.wrap("old-vault", b"old"),
            client.sign("old-release", b"v1"),
        )
    for name in KEYS:
        cluster.operator("key", "rotate", name)
    return results


@on_both
def test_derivation_demands_a_version(client: Client, earlier: Earlier) -> None:
    derive: Any = client.derive
    with pytest.raises(TypeError, match="version"):
        derive("old-ids", b"alice")
    with pytest.raises(InvalidError, match="newest"):
        derive("old-ids", b"alice", version=None)
    with pytest.raises(InvalidError, match="is an alias"):
        derive("current-ids", b"alice", version=1)
    assert derive("old-ids", b"alice", version=1) == earlier.secret
    assert derive("old-ids", b"alice", version="newest") == derive("old-ids", b"alice", version=2)


@on_both
def test_verification_finds_the_version(client: Client, earlier: Earlier) -> None:
    assert client.verify("old-release", b"v1", earlier.signature) == 1
    assert client.verify("old-release", b"v2", client.sign("old-release", b"v2")) == 2
    for message, version in ((b"v2", None), (b"v1", 2)):
        with pytest.raises(SignatureError):
            client.verify("old-release", message, earlier.signature, version=version)
    if client.engine == "native":
        assert asyncio.run(AsyncClient(client).verify("old-release", b"v1", earlier.signature)) == 1


def test_command_verifies_an_earlier_version(cluster: RealCluster, earlier: Earlier, tmp_path: Path) -> None:
    (tmp_path / "signature").write_bytes(earlier.signature)
    command = [sys.executable, "-m", "quorate", f"--home={cluster.home}", "verify", "--key=old-release"]
    for message, code in ((b"v1", 0), (b"v2", 5)):
        done = subprocess.run([*command, "--signature=signature"], input=message, cwd=tmp_path, check=False)
        assert done.returncode == code


@on_both
def test_unwrapping_finds_each_version(client: Client, earlier: Earlier) -> None:
    items = [(one, b"") for one in (earlier.wrapped, bytes(40), client.wrap("old-vault", b"new"))]
    (old, bad, new), _ = client.unwrap_batch("old-vault", items)
    assert (old, new) == (b"old", b"new") and isinstance(bad, CiphertextError)
    with pytest.raises(CiphertextError):
        client.unwrap("old-vault", earlier.wrapped, version=2)


@on_both
def test_times_of_a_token_are_seconds(client: Client) -> None:
    for time in (None, True, "1800000000", 1_800_000_000_000):
        with pytest.raises(InvalidError, match="claim exp"):
            client.sign_jwt("release", {"exp": time})
    with pytest.raises(InvalidError, match="claim nbf"):
        client.sign_jws("release", b'{"nbf": null}')
    assert client.sign_jws("release", b'{"nbf": null}', header={"typ": "JOSE"}).count(".") == 2
