"""What only the native engine does, against a real cluster."""

from __future__ import annotations

import asyncio
import contextlib
import io
import json
import os
import secrets
import signal
import socket
import subprocess
import sys
import textwrap
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from real import RealCluster, needs_programs

from quorate import (
    AskedUse,
    AsyncClient,
    CiphertextError,
    Client,
    DataKey,
    HomeError,
    InvalidError,
    NoMandateError,
    RefusedError,
    UnknownKeyError,
    WrongPurposeError,
)

pytestmark = [needs_programs, pytest.mark.parametrize("engine", ["native"], indirect=True)]

Each = Callable[[str, Iterable[tuple[Any, ...]]], list[Any]]


@pytest.fixture(params=["blocking", "awaited"])
def each(client: Client, request: pytest.FixtureRequest) -> Each:
    """Calls `encrypt_each` or one of its relatives, with items that can be read only once."""
    if request.param == "blocking":
        return lambda name, items: getattr(client, f"{name}_each")(iter(items))
    return lambda name, items: asyncio.run(getattr(AsyncClient(client), f"{name}_each")(iter(items)))


@pytest.fixture(scope="module")
def tenant_key(cluster: RealCluster) -> str:
    """A key that the client may use only in the context `tenant=a`."""
    cluster.operator("key", "create", "tenant", "--purpose=decrypt", "--client=client", "--threshold=3")
    cluster.operator("key", "grant", "tenant", "--client", "client", "--context", "tenant=a")
    return "tenant"


@contextlib.contextmanager
def stalled(cluster: RealCluster) -> Iterator[None]:
    """Lets no call end that needs the coordinator."""
    cluster.running["coordinator"].send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        cluster.running["coordinator"].send_signal(signal.SIGCONT)


def run(cluster: RealCluster, program: str) -> str:
    """Runs a program that has a `client` and a `sealed` text, and demands a clean end."""
    start = """
        import atexit, os, sys, threading, time
        at_last = []  # runs after the package's own exit handler
        atexit.register(lambda: [work() for work in at_last])
        import quorate
        client = quorate.Client.open(sys.argv[1], timeout=60)
        sealed = client.encrypt("demo", b"hello")
    """
    command = [sys.executable, "-Wignore", "-c", textwrap.dedent(start + program), str(cluster.home)]
    out = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert (out.returncode, out.stderr) == (0, "")
    return out.stdout


def test_claims_meet_the_conditions_of_grants(cluster: RealCluster, client: Client) -> None:
    cluster.operator("key", "create", "claimed", "--purpose=decrypt", "--client=client", "--threshold=3")
    cluster.operator("key", "grant", "claimed", "--client", "client", "--claim", "user=zoë")
    sealed, zoe = client.encrypt("claimed", b"hello"), client.with_claims({"user": "zoë"})
    assert zoe.decrypt(sealed) == asyncio.run(AsyncClient(zoe).decrypt(sealed)) == b"hello"
    for other in (client, zoe.with_claims({"team": "hr"})):
        with pytest.raises(RefusedError, match="requires the claim") as caught:
            other.decrypt(sealed)
        assert caught.value.code == 2 and len(caught.value.nodes) >= 3 and caught.value.approval is None
        assert caught.value.unmet is not None and "user" in caught.value.unmet.rule


def test_calls_wait_for_their_approval(cluster: RealCluster, client: Client) -> None:
    cluster.operator("key", "create", "guarded", "--client=client", "--threshold=3", "--purpose", "sign")
    cluster.operator("key", "require-approval", "guarded", "--approver", cluster.operator_home.name)
    asked: list[AskedUse] = []

    def refusal(asking: Client) -> str | None:
        with pytest.raises(RefusedError) as caught:
            asking.sign("guarded", b"v1")
        return caught.value.approval

    def approve(use: AskedUse) -> None:
        asked.append(use)
        cluster.operator("order", "approve", use.id, "--yes")

    async def reject(use: AskedUse) -> None:
        await asyncio.to_thread(cluster.operator, "order", "reject", use.id, "--reason", "not today")

    assert refusal(client) == "unasked"
    assert refusal(client.with_approvals("v1", wait_at_most=timedelta(0), on_asked=asked.append)) == "pending"
    client.verify("guarded", b"v1", client.with_approvals("v1", on_asked=approve).sign("guarded", b"v1"))
    assert asked[0] == asked[1] and asked[0].approvers == (cluster.operator_home.name,)
    with pytest.raises(RefusedError) as caught:
        asyncio.run(AsyncClient(client).with_approvals("v2", on_asked=reject).sign("guarded", b"v2"))
    assert caught.value.approval == "rejected"


def test_journal_agrees_with_the_logs(cluster: RealCluster, client: Client, tmp_path: Path) -> None:
    cluster.operator("key", "create", "journaled", "--purpose=decrypt", "--client=client", "--threshold=3")
    sealed, journal = client.encrypt("journaled", b"hello"), tmp_path / "journal"
    with Client.open(cluster.home, journal=journal) as journaling:
        assert journaling.decrypt(sealed) == b"hello"
    reconcile = ("--output", "json", "audit", "reconcile", str(journal), "--key", "journaled")
    assert json.loads(cluster.operator(*reconcile))["impersonated"]["total"] == 0
    client.decrypt(sealed)
    with pytest.raises(RuntimeError):
        cluster.operator(*reconcile)
    (tmp_path / "file").touch()
    with pytest.raises(HomeError, match="journal cannot be written"):
        Client.open(cluster.home, journal=tmp_path / "file").decrypt(sealed)


def test_client_follows_demands_for_cosignatures_and_canaries(
    cluster: RealCluster, client: Client, caplog: pytest.LogCaptureFixture
) -> None:
    cluster.operator("key", "create", "demanding", "--purpose=decrypt", "--client=client", "--threshold=3")
    sealed = client.encrypt("demanding", b"hello")
    cluster.operator("key", "require", "demanding", "--cosignatures", "2")
    assert client.decrypt(sealed) == b"hello"
    assert (cluster.home / "pins/demanding@state").exists(), "the proofs have shown the demand"
    cluster.operator("key", "require", "demanding", "--canaries")
    cluster.operator("canary", "appoint", "node-1", f"ada={client._home.identity.public.hex()}")
    with pytest.raises(RefusedError, match="demands canaries"):
        client.decrypt(sealed)
    assert "the canary of node 1" in caplog.text, "the client has read the canaries itself"


def test_signer_follows_rotations_and_aliases(cluster: RealCluster, client: Client) -> None:
    cluster.operator("key", "create", "rotated", "--client=client", "--threshold=3", "--purpose", "sign")
    cluster.operator("key", "describe", "rotated", "--alias", "signer")
    for name in ("rotated", "signer"):
        client.verify("rotated", b"m", client.sign(name, b"m"), version=1)
    cluster.operator("key", "rotate", "rotated")
    cluster.operator("key", "disable", "rotated", "--version", "1")
    client.verify("rotated", b"m", client.sign("rotated", b"m"), version=2)
    client.verify("rotated", b"m", client.sign("signer", b"m"), version=2)
    cluster.operator("key", "describe", "rotated", "--unalias", "signer")
    cluster.operator("key", "describe", "release", "--alias", "signer")
    client.verify("release", b"m", client.sign("signer", b"m"))


def test_errors_and_buffers_are_as_before(client: Client) -> None:
    with pytest.raises(UnknownKeyError) as caught:
        client.key("absent", 3)
    assert (caught.value.name, caught.value.version) == ("absent", 3)
    sealed = client.encrypt("demo", bytearray(b"hello"))
    assert client.decrypt(memoryview(sealed)) == b"hello"
    with pytest.raises(TypeError):
        client.encrypt("demo", "text")
    wrapped = client.wrap("vault", b"hello")
    (short, whole), _ = client.unwrap_batch("vault", [(b"short", b""), [wrapped, b""]])
    assert isinstance(short, CiphertextError) and whole == b"hello"
    client.close()
    assert client.decrypt(sealed) == b"hello"


def test_records_have_their_own_keys_and_contexts(client: Client, each: Each) -> None:
    keys, contexts = ["demo", "vault"] * 17, [None, *({"row": str(n)} for n in range(33))]  # two bundles
    texts = [b"x" * n for n in range(34)]
    sealed = each("encrypt", zip(keys, texts, contexts, strict=True))
    assert each("decrypt", zip(sealed, contexts, strict=True)) == texts
    assert [client.decrypt(sealed[n], contexts[n]) for n in (0, 1, 33)] == [texts[n] for n in (0, 1, 33)]
    moved = each("reencrypt", [(sealed[n], contexts[n], keys[n + 1], contexts[n + 1]) for n in range(3)])
    assert [client.decrypt(moved[n], contexts[n + 1]) for n in range(3)] == texts[:3]
    for key, ciphertext in [*zip(keys, sealed, strict=True), *zip(keys[1:4], moved, strict=True)]:
        assert key.encode() in ciphertext[:32], "the header names another key"


def test_data_keys_and_secrets_of_records_match_single_calls(client: Client, each: Each) -> None:
    rows = [("demo", None), ("vault", {"row": "1"}), ("vault", {"row": "1"}), ("demo", {"row": "2"})]
    made = each("data_key", rows)
    opened = [client.unwrap_data_key(one.wrapped, row[1]) for one, row in zip(made, rows, strict=True)]
    assert opened == [one.plaintext for one in made] and len(set(opened)) == 4
    inputs = [("ids", b"a", None), ("ids", b"b", None), ("ids", b"a", {"row": "1"})]
    derived = [client.derive(*item, version=1) for item in inputs]
    assert each("derive", [(*item, version) for version in (1, "newest") for item in inputs]) == derived * 2


def test_bad_records_fail_alone(client: Client, each: Each, tenant_key: str) -> None:
    a, b = {"tenant": "a"}, {"tenant": "b"}
    own, foreign = (client.encrypt(tenant_key, b"text", context) for context in (a, b))
    wrapped = client.encrypt("vault", b"text", a)
    cases: dict[str, list[tuple[tuple[Any, ...], type]]] = {
        "encrypt": [
            (("absent", b"", a), UnknownKeyError),
            (("ids", b"", a), WrongPurposeError),
            (("vault", bytearray(b"text"), a), bytes),
            (("vault", "text", a), InvalidError),
            ((None, b"", a), InvalidError),
            (("vault", b"", {"row": 7}), InvalidError),
            (("vault", b"", {"": "a"}), InvalidError),
            (("demo", b"", a), bytes),
        ],
        "decrypt": [
            ((None, a), InvalidError),
            ((memoryview(own), a), bytes),
            ((foreign, b), RefusedError),
            ((foreign, a), CiphertextError),
            ((own[:-1], a), CiphertextError),
            ((wrapped, b), CiphertextError),
            ((wrapped, {"tenant": None}), InvalidError),
            ((b"", a), CiphertextError),
            ((wrapped, a), bytes),
        ],
        "reencrypt": [
            ((foreign, b, "vault", a), RefusedError),
            ((own, a, "absent", a), UnknownKeyError),
            ((own, a, "vault", "tenant=b"), InvalidError),
            ((own, a, "vault", b), bytes),
        ],
        "data_key": [(("ids", a), WrongPurposeError), (("vault", a), DataKey), ((7, a), InvalidError)],
        "derive": [
            (("ids", b"a", a, 2), UnknownKeyError),
            (("ids", b"a", a), InvalidError),
            (("ids", b"a", a, None), InvalidError),
            (("ids", b"a", a, 0), InvalidError),
            (("ids", b"a", a, "1"), InvalidError),
            (("ids", b"a", a, 1.5), InvalidError),
            (("ids", b"a", a, 1.0), bytes),
            (("demo", b"a", a, 1), WrongPurposeError),
        ],
    }
    results = {name: each(name, [item for item, _ in rows]) for name, rows in cases.items()}
    for name, rows in cases.items():
        assert list(map(type, results[name])) == [kind for _, kind in rows], name
        assert each(name, []) == []
    with pytest.raises(RefusedError) as alone:
        client.decrypt(foreign, b)
    _, first, refused, *_, last = results["decrypt"]
    assert first == last == b"text" and results["encrypt"][0].name == "absent"
    assert (refused.code, refused.unmet) == (alone.value.code, alone.value.unmet)
    with pytest.raises(TypeError):
        each("decrypt", [(own,)])


def test_failed_streams_give_no_valid_ciphertext(client: Client) -> None:
    text = secrets.token_bytes(500_000)
    sealed = client.encrypt("demo", text)

    class Failing(io.BytesIO):
        def read(self, size: int | None = -1, /) -> bytes:
            if self.tell() > 200_000:
                raise OSError("the disk is gone")
            return super().read(size)

    whole, failed, cut, untouched = (io.BytesIO() for _ in range(4))
    client.reencrypt_stream(io.BytesIO(sealed), whole, None, "vault", None)
    assert client.decrypt(whole.getvalue()) == text
    with pytest.raises(OSError, match="the disk is gone"):
        client.encrypt_stream("demo", Failing(text), failed)
    with pytest.raises(CiphertextError):
        client.reencrypt_stream(io.BytesIO(sealed[:-100]), cut, None, "demo", None)
    for part in (failed, cut):
        assert part.tell() > 100_000
        with pytest.raises(CiphertextError):
            client.decrypt(part.getvalue())
    with pytest.raises(CiphertextError):
        client.reencrypt_stream(io.BytesIO(sealed), untouched, {"wrong": "context"}, "demo", None)
    with pytest.raises(WrongPurposeError):
        client.reencrypt_stream(io.BytesIO(sealed), untouched, None, "ids", None)
    assert untouched.getvalue() == b""


def test_tasks_and_threads_get_their_own_results(cluster: RealCluster) -> None:
    async def round_trips() -> None:
        texts = [secrets.token_bytes(16) for _ in range(16)]
        async with await AsyncClient.open(cluster.home, timeout=60) as client:
            sealed = await asyncio.gather(*(client.encrypt("demo", text) for text in texts))
            assert await asyncio.gather(*map(client.decrypt, sealed)) == texts
            await client.verify("release", b"m", await client.sign("release", b"m"))
            made = await client.data_key("vault")
            assert await client.unwrap_data_key(made.wrapped) == made.plaintext
            with pytest.raises(NoMandateError):
                await client.mandated().create("nobodys/key", "wrap")

    with ThreadPoolExecutor(3) as pool:
        for running in [pool.submit(asyncio.run, round_trips()) for _ in range(3)]:
            running.result()


def test_streams_of_asyncio_and_files_mix(client: Client) -> None:
    text, opened, awaited = secrets.token_bytes(1_000_000), io.BytesIO(), AsyncClient(client)

    async def pipe() -> None:
        near, far = socket.socketpair()
        _, writer = await asyncio.open_connection(sock=near)
        reader, closer = await asyncio.open_connection(sock=far)
        opening = asyncio.create_task(awaited.decrypt_stream(reader, opened))
        await awaited.encrypt_stream("demo", io.BytesIO(text), writer)
        writer.close()
        assert len((await opening).nodes) == 3
        closer.close()

    asyncio.run(pipe())
    assert opened.getvalue() == text


def test_loop_runs_and_cancels_beside_a_stalled_call(cluster: RealCluster) -> None:
    async def stall() -> None:
        client = await AsyncClient.open(cluster.home, timeout=60)
        sealed = await client.encrypt("demo", b"hello")
        with stalled(cluster):
            kept = asyncio.create_task(client.decrypt(sealed))
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(client.decrypt(sealed), 0.2)
            assert not kept.done()
        assert await kept == b"hello"

    asyncio.run(stall())


def test_ctrl_c_interrupts_a_waiting_call(cluster: RealCluster) -> None:
    with Client.open(cluster.home, timeout=60) as client:
        sealed = client.encrypt("demo", b"hello")
        began = time.monotonic()
        # A shell starts background jobs with this signal ignored.
        before = signal.signal(signal.SIGINT, signal.default_int_handler)
        try:
            with stalled(cluster), pytest.raises(KeyboardInterrupt):
                # The timer's thread runs only if the call has released the interpreter's lock.
                threading.Timer(0.2, os.kill, (os.getpid(), signal.SIGINT)).start()
                client.decrypt(sealed)
        finally:
            signal.signal(signal.SIGINT, before)
        assert time.monotonic() - began < 15, "the call would have waited for a minute"
        assert client.decrypt(sealed) == b"hello"


def test_children_share_no_randomness_nonces_or_locks(cluster: RealCluster) -> None:
    program = """
        import asyncio, gc, signal

        def load():
            while not done:
                assert client.decrypt(sealed) == b"hello"

        def work():
            signal.alarm(100)
            values = [client.encrypt("demo", b"hello"), client.sign("release", b"m")[:32]]
            assert asyncio.run(quorate.AsyncClient(client).decrypt(values[0])) == b"hello"
            os.write(1, "".join(f"{value.hex()}\\n" for value in values).encode())

        client.prepare_signing("release", 16)
        work()
        done, loads, children = False, [threading.Thread(target=load) for _ in range(4)], []
        for thread in loads:
            thread.start()
        for _ in range(6):
            if (child := os.fork()) == 0:
                work()
                del client
                gc.collect()
                sys.exit()
            children.append(child)
        assert [os.waitpid(child, 0)[1] for child in children] == [0] * 6
        done = True
        work()
    """
    values = run(cluster, program).split()
    assert len(set(values)) == len(values) == 16


def test_call_from_before_a_fork_stays_the_parents(cluster: RealCluster) -> None:
    program = """
        import io

        class Forking(io.BytesIO):
            def read(self, size):
                if self.tell() == 0 and os.fork():
                    os.wait()
                return super().read(size)

        try:
            print(len(client.decrypt_stream(Forking(sealed), io.BytesIO()).nodes))
        except quorate.QuorateError as error:
            print(error)
    """
    assert run(cluster, program) == "the call began before a fork, and runs in the parent\n3\n"


def test_interpreter_ends_amid_running_calls(cluster: RealCluster) -> None:
    program = """
        def load():
            while True:
                client.encrypt("demo", b"hello")
                running.set()

        running = threading.Event()
        for _ in range(8):
            threading.Thread(target=load, daemon=True).start()
        running.wait()

        class Late:
            def __del__(self, sleep=time.sleep):
                sleep(0.3)  # the daemons' calls end while the interpreter does

        late = Late()
        at_last.append(lambda: print(client.decrypt(sealed)))
    """
    assert run(cluster, program) == "b'hello'\n"
