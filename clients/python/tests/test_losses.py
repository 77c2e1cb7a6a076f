"""Calls that would lose data in silence: encryption under a deleted key, and `None` in place of bytes."""

from __future__ import annotations

import asyncio
import io
import pickle
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from real import RealCluster, needs_programs

from quorate import AsyncClient, Client, RefusedError, SignatureError

pytestmark = [needs_programs, pytest.mark.parametrize("engine", ["native", "pure"], indirect=True)]

MISSING: Any = None


def create(cluster: RealCluster, key: str, *options: str) -> None:
    # Other tests leave keys with other thresholds, and then there is no default.
    cluster.operator("key", "create", key, *options, "--threshold=3", "--client=client")


@pytest.fixture(scope="module")
def deleted(cluster: RealCluster) -> None:
    """Makes keys that await deletion, one that is destroyed, and one that has lost its first version."""
    for key, *options in (
        ("leaving", "--purpose=decrypt"),
        ("leaving-wrap", "--purpose=wrap"),
        ("gone", "--purpose=decrypt", "--hybrid"),
        ("thinned", "--suite=rsa-oaep-2048"),
    ):
        create(cluster, key, *options, "--quick-deletion")
    cluster.operator("key", "describe", "leaving", "--alias", "to-leaving")
    cluster.operator("key", "rotate", "thinned")
    for key, *options in (
        ("gone", "--after=1s"),
        ("thinned", "--after=1s", "--version=1"),
        ("leaving", "--days=7"),
        ("leaving-wrap", "--days=7"),
    ):
        cluster.operator("key", "schedule-deletion", key, *options, "--yes")

    def are_destroyed() -> None:
        if any(b"has destroyed" not in cluster.operator("key", "show", key) for key in ("gone", "thinned")):
            raise RuntimeError("the nodes still have their shares")

    cluster.until(are_destroyed)


def refusal(call: Callable[[], object]) -> tuple[str, str | None]:
    with pytest.raises(RefusedError) as caught:
        call()
    error = caught.value
    assert error.exit_code == 3 and not error.retryable
    assert error.error_code == "pending_deletion" or "cancel" not in str(error)
    return error.error_code, error.remedy and " ".join(error.remedy)


@pytest.mark.usefixtures("deleted")
def test_no_call_encrypts_under_a_deleted_key(client: Client) -> None:
    sealed, out = client.encrypt("demo", b"a record"), io.BytesIO()
    calls: list[Callable[[str], object]] = [
        lambda key: client.encrypt(key, b"a record"),
        lambda key: client.encrypt_batch(key, [b"a", b"b"]),
        lambda key: client.encrypt_stream(key, io.BytesIO(b"a record"), out),
        lambda key: client.data_key(key),
        lambda key: client.encrypt(client.key(key), b"a record"),
        lambda key: client.reencrypt(sealed, None, key, None),
        lambda key: client.reencrypt_stream(io.BytesIO(sealed), out, None, key, None),
    ]
    if client.engine == "native":
        calls.append(lambda key: asyncio.run(AsyncClient(client).encrypt(key, b"a record")))
    for key, expected in {
        "leaving": ("pending_deletion", "quorate key cancel-deletion leaving"),
        "to-leaving": ("pending_deletion", "quorate key cancel-deletion leaving"),
        "leaving-wrap": ("pending_deletion", "quorate key cancel-deletion leaving-wrap"),
        "gone": ("destroyed", None),
    }.items():
        for call in calls:
            assert refusal(lambda call=call, key=key: call(key)) == expected
    assert not out.getvalue()
    assert refusal(lambda: client.wrap("leaving-wrap", b"a record"))[0] == "pending_deletion"
    assert client.key("gone").is_hybrid
    assert refusal(lambda: client.key("gone").encrypt(b"a record")) == ("destroyed", None)


@pytest.mark.usefixtures("deleted")
def test_destroyed_version_refuses_and_the_next_encrypts(home: Path) -> None:
    with Client.open(home) as client:
        for _ in ("without a pin", "with one"):
            assert refusal(lambda: client.encrypt_oaep("thinned", b"x", version=1)) == ("destroyed", None)
            assert refusal(lambda: client.key("thinned", 1).encrypt_oaep(b"x")) == ("destroyed", None)
        assert len(client.encrypt_oaep("thinned", b"x")) == 256


def test_encryption_follows_the_state_and_remembers_it_offline(
    cluster: RealCluster, home: Path, engine: str
) -> None:
    key = f"changing-{engine}"
    create(cluster, key, "--purpose=decrypt")

    def offline(work: Callable[[Client], object]) -> None:
        cluster.stop("coordinator")
        try:
            with Client.open(home) as client:
                work(client)
        finally:
            cluster.start("quorate-coordinator", "coordinator")
            cluster.until(lambda: cluster.operator("key", "show", key))

    with Client.open(home) as client:
        kept = client.key(key)
        sender = kept.sender_key()
        cluster.operator("key", "schedule-deletion", key, "--days=7", "--yes")
        assert refusal(lambda: client.encrypt(key, b"a record"))[0] == "pending_deletion"
        for handle in (kept, pickle.loads(pickle.dumps(kept))):  # noqa: S301
            assert refusal(partial(handle.encrypt, b"a record"))[0] == "pending_deletion"
        assert refusal(lambda: client.encrypt(kept, b"a record"))[0] == "pending_deletion"
        sealed = sender.encrypt(b"a record")
    offline(lambda client: refusal(lambda: client.encrypt(key, b"a record")))

    cluster.operator("key", "cancel-deletion", key)
    cluster.operator("key", "disable", key)
    with Client.open(home) as client:
        assert refusal(lambda: client.encrypt(key, b"a record")) == ("disabled", f"quorate key enable {key}")
        cluster.operator("key", "enable", key)
        assert client.decrypt(sealed) == b"a record"


def test_client_without_a_grant_refuses_retired_versions(
    cluster: RealCluster, home: Path, engine: str
) -> None:
    key, signer = f"withdrawn-{engine}", f"withdrawn-signer-{engine}"
    create(cluster, key, "--purpose=decrypt")
    create(cluster, signer, "--purpose=sign")
    with Client.open(home) as client:
        signature = client.sign(signer, b"notes")
        for name in (key, signer):
            cluster.operator("key", "ungrant", name, "--client=client")
        client.encrypt(key, b"a record")
        client.verify(signer, b"notes", signature)
        cluster.operator("key", "schedule-deletion", key, "--days=7", "--yes")
        cluster.operator("key", "disable", signer)
        assert refusal(lambda: client.encrypt(key, b"a record"))[0] == "pending_deletion"
        for verify in (partial(client.verify, signer), client.key(signer).verify):
            with pytest.raises(SignatureError, match="disabled"):
                verify(b"notes", signature)
        client.key(signer).allowing_retired().verify(b"notes", signature)


def test_command_does_not_append_to_its_input(home: Path, tmp_path: Path) -> None:
    file = tmp_path / "record"
    file.write_bytes(b"a record")
    command = [sys.executable, "-m", "quorate", "--home", str(home), "encrypt", "--key", "demo"]
    with file.open("rb") as source, file.open("ab") as sink:
        done = subprocess.run(command, stdin=source, stdout=sink, stderr=subprocess.PIPE, check=False)
    assert (done.returncode, file.read_bytes()) == (2, b"a record"), done.stderr


def test_none_is_never_taken_for_empty(client: Client) -> None:
    class Reader:
        def read(self, size: int = -1, /) -> bytes:
            return MISSING

    wrapped = client.wrap("vault", b"a record")
    assert client.decrypt(client.encrypt("demo", b"", None), None) == b""
    calls: list[Callable[[], object]] = [
        lambda: client.encrypt("demo", MISSING),
        lambda: client.encrypt_batch("demo", [b"a", MISSING]),
        lambda: client.encrypt_stream("demo", Reader(), io.BytesIO()),
        lambda: client.key("demo").encrypt(MISSING),
        lambda: client.decrypt(MISSING),
        lambda: client.reencrypt(MISSING, None, "demo", None),
        lambda: client.unwrap("vault", wrapped, other_data=MISSING, version=1),
        lambda: client.encrypt("vault", MISSING),
        lambda: client.wrap("vault", MISSING),
        lambda: client.wrap("vault", b"a record", other_data=MISSING),
        lambda: client.derive("ids", MISSING, version=1),
        lambda: client.sign("release", MISSING),
        lambda: client.sign_jws("release", MISSING),
        lambda: client.verify("release", MISSING, client.sign("release", b"")),
    ]
    if client.engine == "native":
        calls.append(lambda: asyncio.run(AsyncClient(client).encrypt("demo", MISSING)))
        calls.append(lambda: asyncio.run(AsyncClient(client).encrypt_stream("demo", Reader(), io.BytesIO())))
    for call in calls:
        with pytest.raises(TypeError):
            call()
