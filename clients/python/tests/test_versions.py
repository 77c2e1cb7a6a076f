"""A rotation changes no result, and a token's times are seconds, on both engines."""

from __future__ import annotations

import asyncio
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from real import RealCluster, needs_programs

from quorate import AsyncClient, CiphertextError, Client, InvalidError, KeyUnreachableError, SignatureError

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
        cluster.operator("key", "create", name, f"--purpose={purpose}", "--threshold=3", "--client=client")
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


@pytest.fixture(scope="module")
def out_of_reach(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, Earlier]]:
    """Yields a home without pins, and the results of first versions whose holders are all down."""
    own = RealCluster(tmp_path_factory.mktemp("out-of-reach"))
    keys, fragile = ("sign", "wrap"), ("--threshold=2", "--acknowledge-fragile")
    try:
        own.run("cluster", "init", "--local", "4", "--threshold", "2", "--dir", str(own.path))
        unpinned = shutil.copytree(own.home, own.path / "unpinned")
        own.start("quorate-coordinator", "coordinator")
        for index in range(1, 5):
            own.start("quorate-node", f"node-{index}")
        for key in keys:
            create = ("key", "create", key, f"--purpose={key}", "--client=client", "--committee=3,4")
            own.until(lambda create=create: own.operator(*create, *fragile))
        with Client.open(own.home) as client:
            results = Earlier(b"", client.wrap("wrap", b"old"), client.sign("sign", b"v1"))
        for key in keys:
            own.operator("key", "rotate", key, "--committee=1,2", *fragile)
        # The coordinator would still show the records from its cache.
        own.stop("node-3", "node-4", "coordinator")
        own.start("quorate-coordinator", "coordinator")
        own.until(lambda: own.rust("sign", "--key=sign", "--out", str(own.path / "signature")))
        yield unpinned, results
    finally:
        own.stop(*list(own.running))


@on_both
def test_unreachable_version_makes_nothing_invalid(out_of_reach: tuple[Path, Earlier]) -> None:
    home, earlier = out_of_reach
    with Client.open(home) as client:
        assert client.unwrap("wrap", client.wrap("wrap", b"new")) == b"new"
        assert client.verify("sign", b"v2", client.sign("sign", b"v2")) == 2
        with pytest.raises(KeyUnreachableError):
            client.unwrap("wrap", earlier.wrapped)
        with pytest.raises(KeyUnreachableError):
            client.verify("sign", b"v1", earlier.signature)
        with pytest.raises(KeyUnreachableError):
            client.jwks("sign")
