"""The default engine takes the arguments and homes that the pure one takes, or falls back to it."""

from __future__ import annotations

import array
import ctypes
import io
import os
import socket
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from real import RealCluster, needs_programs

from quorate import CiphertextError, Client, EngineError, HomeError, PartyError, _engine
from quorate.home import Home, Pin

pytestmark = needs_programs
on_native = pytest.mark.parametrize("engine", ["native"], indirect=True)
on_both = pytest.mark.parametrize("engine", ["native", "pure"], indirect=True)


@pytest.fixture
def unforced(engine: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("QUORATE_ENGINE")


@on_both
def test_any_buffer_counts_as_its_bytes(client: Client) -> None:
    for buffer in (ctypes.create_string_buffer(b"hello"), ctypes.c_uint32(7), array.array("d", [1.5, 2])):
        sealed = client.encrypt("demo", buffer)
        assert client.decrypt(ctypes.create_string_buffer(sealed, len(sealed))) == bytes(buffer)


@on_both
def test_none_counts_as_no_bytes(client: Client) -> None:
    with pytest.raises(CiphertextError):
        client.decrypt(None)
    with pytest.raises(CiphertextError):
        client.reencrypt(None, None, "demo", None)
    assert client.decrypt(client.encrypt("demo", None)) == b""
    pieces, sealed = iter([b"hel", b"lo"]), io.BytesIO()
    client.encrypt_stream("demo", SimpleNamespace(read=lambda _: next(pieces, None)), sealed)
    assert client.decrypt(sealed.getvalue()) == b"hello"


@on_both
def test_loosely_typed_rows_keep_their_results(client: Client) -> None:
    (text, opened), _ = client.decrypt_batch(["plain", client.encrypt("demo", b"hello")])
    assert isinstance(text, CiphertextError) and opened == b"hello"
    wrapped = client.wrap("vault", b"hello", version=1)
    assert client.unwrap("vault", wrapped, other_data=None, version=1.0) == b"hello"
    with pytest.raises(TypeError):
        client.encrypt("vault", None)


@on_native
def test_no_buffer_derives_another_secret(client: Client) -> None:
    assert client.derive("ids", ctypes.create_string_buffer(b"ada", 3)) == client.derive("ids", b"ada")
    with pytest.raises(EngineError, match="only the pure engine"):
        client.derive("ids", array.array("I", [7]))


@on_both
def test_pipe_that_would_block_has_not_ended(client: Client) -> None:
    reading, writing = os.pipe()
    os.set_blocking(reading, False)
    with open(reading, "rb", 0) as reader, open(writing, "wb"):
        # Wrappers such as gevent's file objects are no instances of `io.IOBase`.
        for each in reader, SimpleNamespace(read=reader.read, fileno=reader.fileno):
            with pytest.raises(TypeError):
                client.encrypt_stream("demo", each, io.BytesIO())


class Trickle(io.RawIOBase):
    """Takes at most 1,000 bytes at a time, as a socket may."""

    def __init__(self) -> None:
        self.taken = bytearray()

    def write(self, data: Any) -> int:
        self.taken += data[:1000]
        return min(len(data), 1000)


@on_both
def test_unbuffered_writer_gets_every_byte_or_the_call_fails(client: Client) -> None:
    plaintext, sealed, opened = os.urandom(200_000), Trickle(), Trickle()
    client.encrypt_stream("demo", io.BytesIO(plaintext), sealed)
    wrapper = SimpleNamespace(write=opened.write, readall=opened.readall)
    client.decrypt_stream(io.BytesIO(sealed.taken), wrapper)
    assert opened.taken == plaintext
    reading, writing = os.pipe()
    os.set_blocking(writing, False)
    with open(reading, "rb"), open(writing, "wb", 0) as undrained, pytest.raises(BlockingIOError):
        client.encrypt_stream("demo", io.BytesIO(bytes(4 << 20)), undrained)


@on_both
def test_assigned_coordinators_replace_the_files(home: Path) -> None:
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        with (home / "quorate.toml").open("a") as config:
            config.write(f"\n[[coordinators]]\nendpoint = '127.0.0.1:{refusing.getsockname()[1]}'\n")
        opened = Home(home)
        with pytest.raises(PartyError):
            Client(opened, timeout=1).key_state("demo")
        for endpoints in ([opened.cluster.roster.coordinators[0].endpoint], []):
            opened.coordinators = endpoints
            with Client(opened, timeout=60) as client:
                assert client.key_state("demo").name == "demo"


@on_native
def test_own_pin_store_falls_back_with_warning(
    home: Path, unforced: None, caplog: pytest.LogCaptureFixture
) -> None:
    pins: list[Pin] = []

    class Plain(Home):
        pass

    class Storing(Home):
        def put_pin(self, pin: Pin) -> None:
            pins.append(pin)

    assert Client(Plain(home)).engine == "native"
    with Client(Storing(home), timeout=60) as client:
        assert client.key("demo").public_key == pins[0].public
    assert "put_pin: using the pure engine" in caplog.text
    assert Client(Storing(home), journal=home / "requests").engine == "native"


@on_native
def test_fallback_refuses_keys_with_demands(cluster: RealCluster, home: Path, unforced: None) -> None:
    cluster.operator("key", "create", "checked", "--purpose=decrypt", "--client=client", "--threshold=3")
    opened = Home(home)
    (home / "quorate.toml").unlink()
    with Client(opened, timeout=60) as client:
        sealed = client.encrypt("checked", b"hello")
        assert (client.decrypt(sealed), client.engine) == (b"hello", "pure")
        for demand, *options in (
            ("cosignatures", "--cosignatures=1"),
            ("canaries", "--cosignatures=0", "--canaries"),
        ):
            cluster.operator("key", "require", "checked", *options)
            with pytest.raises(EngineError, match=f"key checked demands {demand}"):
                client.decrypt(sealed)


@on_native
def test_journal_forbids_the_fallback(home: Path, unforced: None, monkeypatch: pytest.MonkeyPatch) -> None:
    opened = Home(home)
    (home / "quorate.toml").unlink()
    (home / "journal").mkdir()
    with pytest.raises(HomeError):
        Client(opened)
    (home / "journal").rmdir()
    monkeypatch.setattr(_engine, "_missing", ImportError("version GLIBC_2.99 not found"))
    assert Client(opened).engine == "pure"
    monkeypatch.setenv("QUORATE_JOURNAL", str(home / "requests"))
    with pytest.raises(EngineError, match=r"the journal .* needs the native engine"):
        Client(opened)
