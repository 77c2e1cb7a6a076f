"""What `encrypt` and `verify` ask the cluster, in good times and in an outage."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from real import RealCluster, needs_programs

from quorate import AsyncClient, Client, PartyError, RefusedError, SignatureError
from quorate.transport import Coordinator

pytestmark = needs_programs
on_pure = pytest.mark.parametrize("engine", ["pure"], indirect=True)
on_native = pytest.mark.parametrize("engine", ["native"], indirect=True)


@pytest.fixture(scope="module")
def signature(cluster: RealCluster) -> bytes:
    """A signature of the second version of `seal`. The key `mail` has the alias `post`."""
    for key, purpose in (("mail", "decrypt"), ("seal", "sign")):
        cluster.operator("key", "create", key, f"--purpose={purpose}", "--threshold=3", "--client=client")
    cluster.operator("key", "describe", "mail", "--alias=post")
    cluster.operator("key", "rotate", "seal")
    with Client.open(cluster.home) as client:
        return client.sign("seal", b"notes")


@contextlib.contextmanager
def silent(cluster: RealCluster, *parties: str) -> Iterator[None]:
    try:
        for party in parties:
            cluster.running[party].send_signal(signal.SIGSTOP)
        yield
    finally:
        for party in parties:
            cluster.running[party].send_signal(signal.SIGCONT)


@on_pure
def test_questions_of_a_name_share_one_round_trip(
    home: Path, signature: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    real, asked = Coordinator._call, []
    with Client.open(home) as client:
        for questions, call in (
            (2, lambda: client.encrypt("mail", b"")),
            (3 + len(client.cluster.roster.coordinators), lambda: client.encrypt("post", b"")),
            (2, lambda: client.verify("seal", b"notes", signature)),
            (1, lambda: client.verify("seal", b"notes", signature, version=2)),
        ):
            call()
            # No question is answered before all have been asked.
            barrier = threading.Barrier(questions, timeout=60)

            def together(link: Coordinator, method: str, *rest: Any, barrier: Any = barrier) -> Any:
                asked.append(method)
                barrier.wait()
                return real(link, method, *rest)

            asked.clear()
            with monkeypatch.context() as patch:
                patch.setattr(Coordinator, "_call", together)
                call()
            assert len(asked) == questions


@on_pure
@pytest.mark.parametrize("parties", [("node-1", "node-2", "node-3"), ("coordinator",)], ids=" ".join)
def test_only_the_first_call_waits_in_an_outage(
    cluster: RealCluster,
    home: Path,
    signature: bytes,
    parties: tuple[str, ...],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    real, caller = Coordinator._begin, threading.current_thread()

    def begin(*arguments: Any) -> Any:
        assert threading.current_thread() is not caller, "a later call has asked the cluster"
        return real(*arguments)

    with Client.open(home) as client:
        client.encrypt("post", b"")
        client.verify("seal", b"notes", signature)
        with silent(cluster, *parties), monkeypatch.context() as patch:
            patch.setattr(client, "_timeout", 1.0)
            client.encrypt("mail", b"")
            patch.setattr(Coordinator, "_begin", begin)
            patch.setattr(client, "_fetch", lambda *_: pytest.fail("a later call has fetched a key"))
            sealed = [client.encrypt(name, b"text") for name in ("mail", "post")]
            client.verify("seal", b"notes", signature)
            with pytest.raises(SignatureError):
                client.verify("seal", b"other notes", signature, version=2)
            prober = client._outage._prober
        # The outage ends without a further call.
        assert prober is not None
        prober.join(120)
        assert not client._outage.covers("mail")
        assert cluster.until(lambda: client.decrypt_batch(sealed)[0]) == [b"text"] * 2


@on_pure
def test_shown_deletion_counts_although_the_record_fails(
    cluster: RealCluster, home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unreachable(*_: object) -> None:
        raise PartyError("coordinator", "unavailable", silent=True)

    cluster.operator("key", "create", "fading", "--purpose=decrypt", "--threshold=3", "--client=client")
    with Client.open(home) as client:
        client.encrypt("fading", b"")
        cluster.operator("key", "schedule-deletion", "fading", "--days=7", "--yes")
        monkeypatch.setattr(client, "_fetch", unreachable)
        with pytest.raises(RefusedError, match="awaits its deletion"):
            client.encrypt("fading", b"")


@on_native
def test_cached_keys_ask_nobody(cluster: RealCluster, home: Path, signature: bytes) -> None:
    async def use(client: AsyncClient) -> bytes:
        # A call that asked would wait for the client's timeout, which is longer.
        async with asyncio.timeout(50):
            await client.verify("seal", b"notes", signature)
            await client.encrypt("post", b"text")
            return await client.encrypt("mail", b"text")

    client = asyncio.run(AsyncClient.open(home, timeout=60, key_cache=3600))
    try:
        asyncio.run(use(client))
        with silent(cluster, "coordinator"):
            sealed = asyncio.run(use(client))
        assert asyncio.run(client.decrypt(sealed)) == b"text"
    finally:
        asyncio.run(client.close())
