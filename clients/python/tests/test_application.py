"""Required keys, handles, caches, lists and a mandate's versions, against a real cluster."""

from __future__ import annotations

import asyncio
import io
import os
import pickle
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from fake import FakeCluster, Link
from real import RealCluster, needs_programs

from quorate import (
    AsyncClient,
    CiphertextError,
    Client,
    CodecError,
    InvalidError,
    NoMandateError,
    RefusedError,
    SignatureError,
    UnknownKeyError,
    WrongPurposeError,
)
from quorate.home import Home

pytestmark = needs_programs
on_both = pytest.mark.parametrize("engine", ["native", "pure"], indirect=True)
on_native = pytest.mark.parametrize("engine", ["native"], indirect=True)

ROW = {"row": "7"}
SECRET = bytes(range(32))


@pytest.fixture(scope="module")
def records(cluster: RealCluster) -> bytes:
    """A ciphertext of the first of two versions of `records`, which wraps and has the alias `rows`."""
    cluster.operator("key", "create", "records", "--purpose=wrap", "--threshold=3", "--client=client")
    sealed = cluster.rust("encrypt", "--key=records", "--context=row=7", stdin=SECRET)
    cluster.operator("key", "describe", "records", "--alias=rows", "--tag=team=crm")
    cluster.operator("key", "rotate", "records")
    return sealed


@pytest.fixture(scope="module")
def mandate(cluster: RealCluster) -> None:
    cluster.operator("mandate", "give", "app/", "--client=client", "--quota=9", "--threshold=3")


def decrypting_calls(client: Client, out: io.BytesIO) -> list[Callable[[bytes, str], object]]:
    """Each call takes a ciphertext and its required key, and gives the plaintext or raises."""

    def single(results: list[bytes] | list[bytes | Exception]) -> bytes:
        (result,) = results
        if isinstance(result, Exception):
            raise result
        return result

    def streamed(call: Callable[[io.BytesIO], object]) -> bytes:
        out.seek(0)
        out.truncate()
        call(out)
        return out.getvalue()

    def moved(sealed: bytes, key: str) -> bytes:
        source = io.BytesIO(sealed)
        return streamed(lambda to: client.reencrypt_stream(source, to, ROW, "demo", None, from_key=key))

    calls: list[Callable[[bytes, str], object]] = [
        lambda c, key: client.decrypt(c, ROW, key=key),
        lambda c, key: client.unwrap_data_key(c, ROW, key=key),
        lambda c, key: single(client.decrypt_batch([c], ROW, key=key)[0]),
        lambda c, key: single(client.unwrap_data_keys([c], ROW, key=key)[0]),
        lambda c, key: client.decrypt(client.reencrypt(c, ROW, "demo", None, from_key=key)),
        lambda c, key: client.decrypt(moved(c, key)),
        lambda c, key: streamed(lambda to: client.decrypt_stream(io.BytesIO(c), to, ROW, key=key)),
    ]
    if client.engine == "native":
        awaited, cache = AsyncClient(client), client.data_key_cache(max_age=3600, max_uses=100)
        calls += [
            lambda c, key: single(client.decrypt_each([(c, ROW, key)])),
            lambda c, key: client.decrypt(single(client.reencrypt_each([(c, ROW, "demo", None, key)]))),
            lambda c, key: asyncio.run(awaited.unwrap_data_key(c, ROW, key=key)),
            lambda c, key: single(asyncio.run(awaited.unwrap_data_keys([c], ROW, key=key))[0]),
            # The key is cached before it is required.
            lambda c, key: cache.unwrap_data_key(c, ROW) and cache.unwrap_data_key(c, ROW, key=key),
        ]
    return calls


@on_both
def test_every_decryption_can_require_its_key(client: Client, records: bytes) -> None:
    forged, out = client.encrypt("demo", SECRET, ROW), io.BytesIO()
    for call in decrypting_calls(client, out):
        for key in ("records", "rows"):
            with pytest.raises(CiphertextError, match="belongs to key demo, not to records") as caught:
                call(forged, key)
            assert caught.value.error_code == "invalid_ciphertext"
        with pytest.raises(UnknownKeyError):
            call(records, "absent")
        with pytest.raises(CodecError):
            call(records, "")
        assert call(records, "rows") == SECRET
    (wrong, right), _ = client.decrypt_batch([forged, records], ROW, key="records")
    assert isinstance(wrong, CiphertextError) and right == SECRET
    sink = io.BytesIO()
    with pytest.raises(CiphertextError):
        client.reencrypt_stream(io.BytesIO(forged), sink, ROW, "records", ROW, from_key="records")
    assert not sink.getvalue()


@on_native
def test_records_require_their_own_keys(client: Client, records: bytes) -> None:
    other = client.encrypt("demo", b"other", ROW)
    keys = ["rows", "demo", None, "absent", 7]
    results = client.decrypt_each([(other, ROW, "demo"), *((records, ROW, key) for key in keys)])
    kinds = [one if isinstance(one, bytes) else type(one) for one in results]
    assert kinds == [b"other", SECRET, CiphertextError, SECRET, UnknownKeyError, InvalidError]


@on_both
def test_command_requires_a_key(cluster: RealCluster, records: bytes) -> None:
    def run(*arguments: str) -> tuple[int, bytes]:
        command = [sys.executable, "-m", "quorate", f"--home={cluster.home}", *arguments, "--context=row=7"]
        done = subprocess.run(command, input=records, capture_output=True, check=False)
        return done.returncode, done.stdout

    assert run("decrypt", "--key=rows") == (0, SECRET)
    assert run("decrypt", "--key=demo") == run("decrypt", "--require-key=demo") == (5, b"")
    assert run("reencrypt", "--key=demo", "--require-key=demo") == (5, b"")


@on_both
def test_handles_ask_nobody(home: Path, client: Client, tmp_path: Path) -> None:
    signature = client.sign("release", b"notes")
    with Client.open(home) as own:
        key, signer, wrapper = own.key("demo"), own.verification_key("release"), own.key("vault")
        assert (key._sender is not None) == (own.engine == "native")
        made = [own.encrypt(wrapper, SECRET, ROW), own.encrypt(key, SECRET, ROW)]
        made += [own.reencrypt(made[0], ROW, key, ROW)]
        assert own.unwrap_data_key((new := own.data_key(wrapper)).wrapped) == new.plaintext
    # A copy in another process has no client that could ask, and works for a day.
    key, signer = pickle.loads(pickle.dumps((key, signer)))  # noqa: S301
    assert client.decrypt_batch([*made, key.encrypt(SECRET, ROW)], ROW)[0] == [SECRET] * 4
    signer.verify(b"notes", signature)
    with pytest.raises(SignatureError):
        signer.verify(b"other notes", signature)
    for call in (
        lambda: wrapper.encrypt(b""),
        lambda: signer.encrypt(b""),
        lambda: client.encrypt(signer, b""),
    ):
        with pytest.raises(WrongPurposeError):
            call()
    with pytest.raises(TypeError):
        key.encrypt(None)

    fake = FakeCluster(tmp_path / "other", n=3, t=2)
    fake.record("demo", "decrypt")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("QUORATE_ENGINE", "pure")
        foreign = Client(Home(fake.home), links=[Link(fake)]).key("demo")
    with pytest.raises(InvalidError, match="another cluster"):
        client.encrypt(foreign, SECRET)


@on_native
def test_names_follow_a_rotation_and_handles_stay(cluster: RealCluster, client: Client) -> None:
    cluster.operator("key", "create", "turning", "--purpose=decrypt", "--threshold=3", "--client=client")
    handle = client.key("turning")
    cluster.operator("key", "rotate", "turning")
    sealed = [client.encrypt("turning", b""), client.encrypt(handle, b""), handle.encrypt(b"")]
    sealed += client.encrypt_each([("turning", b"", None), (handle, b"", None)])
    assert [client.ciphertext_key(one).version for one in sealed] == [2, 1, 1, 2, 1]


@on_native
def test_keys_are_listed_and_read_from_ciphertexts(client: Client, records: bytes) -> None:
    assert client.ciphertext_key(records) == ("records", 1)
    with pytest.raises(CiphertextError):
        client.ciphertext_key(b"never encrypted")
    listed = {key.name: key for key in asyncio.run(AsyncClient(client).list_keys())}
    key = listed["records"]
    assert (key.version, key.older, key.purpose, key.is_created) == (2, (1,), "wrap", True)
    assert (key.aliases, key.tags, key.lifecycle, key.deletion) == (("rows",), (("team", "crm"),), None, None)
    assert listed["release"].suite == "frost-ed25519"


@on_native
def test_data_keys_are_reused_within_limits(client: Client) -> None:
    cache = client.data_key_cache(max_age=3600, max_uses=2)
    first, second, third = (cache.data_key("vault", ROW) for _ in range(3))
    assert first == second != third != cache.data_key("vault")
    assert cache.unwrap_data_key(first.wrapped, ROW) == first.plaintext
    with pytest.raises(CiphertextError):
        cache.unwrap_data_key(first.wrapped, {"row": "8"})
    cache.clear()
    assert cache.data_key("vault", ROW) != third
    awaited = AsyncClient(client).data_key_cache(max_age=3600, max_uses=2)
    assert asyncio.run(awaited.data_key("demo")) == asyncio.run(awaited.data_key("demo"))
    for age, uses in ((0, 1), (float("nan"), 1), (86_401, 1), (1, -1), (1, 2**70)):
        with pytest.raises(InvalidError):
            client.data_key_cache(max_age=age, max_uses=uses)
    with pytest.raises(InvalidError, match="approvals"):
        client.with_approvals("a reason").data_key_cache(max_age=1, max_uses=1)


@on_native
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_child_shares_no_cached_data_key(client: Client) -> None:
    cache = client.data_key_cache(max_age=3600, max_uses=100)
    before = cache.data_key("demo")
    if (child := os.fork()) == 0:
        try:
            os._exit(0 if before != cache.data_key("demo") == cache.data_key("demo") else 1)
        finally:
            os._exit(2)
    assert os.waitpid(child, 0)[1] == 0
    assert cache.data_key("demo") == before


@on_native
@pytest.mark.usefixtures("mandate")
def test_holder_manages_single_versions(client: Client) -> None:
    holder, name = client.mandated(), "app/tenant"
    old = holder.create(name, "decrypt").encrypt(b"old")
    assert [holder.rotate(name, from_version=1).version for _ in range(2)] == [2, 2]
    holder.disable(name, version=1)
    with pytest.raises(RefusedError, match="disabled"):
        client.decrypt(old)
    assert client.decrypt(client.encrypt(name, b"new")) == b"new"
    holder.disable(name)
    holder.disable(name, version=2)
    assert holder.inspect(name)[0].disabled is None
    holder.enable(name, version=1)
    assert holder.inspect(name)[0].disabled == (2,)
    assert client.decrypt(old) == b"old"
    for call in (lambda: holder.disable(name, version=3), lambda: holder.rotate(name, from_version=3)):
        with pytest.raises(UnknownKeyError):
            call()
    with pytest.raises(NoMandateError):
        holder.disable("demo", version=1)
