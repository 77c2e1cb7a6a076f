"""Unusual buffers, streams and homes: a call processes exactly what it is given, or fails."""

from __future__ import annotations

import array
import asyncio
import ctypes
import io
import os
import socket
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from real import needs_programs

from quorate import AsyncClient, CiphertextError, Client, EngineError, HomeError, InvalidError, PartyError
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
def test_loosely_typed_rows_keep_their_results(client: Client) -> None:
    (text, opened), _ = client.decrypt_batch(["plain", client.encrypt("demo", b"hello")])
    assert isinstance(text, CiphertextError) and opened == b"hello"
    wrapped = client.wrap("vault", b"hello", version=1)
    assert client.unwrap("vault", wrapped, version=1.0) == b"hello"


@on_both
def test_context_with_a_repeated_name_is_refused(client: Client) -> None:
    twice: Any = SimpleNamespace(items=lambda: [("row", "1"), ("row", "2")])
    with pytest.raises(InvalidError, match="twice"):
        client.encrypt("demo", b"hello", twice)


@on_native
def test_no_buffer_derives_another_secret(client: Client) -> None:
    secret = client.derive("ids", b"ada", version=1)
    assert client.derive("ids", ctypes.create_string_buffer(b"ada", 3), version=1) == secret
    with pytest.raises(EngineError, match="only the pure engine"):
        client.derive("ids", array.array("I", [7]), version=1)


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


class Inflating(io.BytesIO):
    """Returns more than it is asked for, as a reader that decompresses may."""

    def read(self, size: int | None = -1) -> bytes:
        return super().read(2 * (size or 0))


@on_both
def test_long_reads_lose_nothing(client: Client) -> None:
    plaintext, sealed, opened = os.urandom(400_000), io.BytesIO(), io.BytesIO()
    client.encrypt_stream("demo", Inflating(plaintext), sealed)
    client.decrypt_stream(Inflating(sealed.getvalue()), opened)
    assert opened.getvalue() == plaintext


@on_both
def test_writer_that_may_drop_bytes_is_refused(client: Client) -> None:
    async def later(data: bytes) -> None:
        pass

    with pytest.raises(TypeError, match="use AsyncClient"):
        client.encrypt_stream("demo", io.BytesIO(b"hello"), SimpleNamespace(write=later))
    short = SimpleNamespace(write=lambda data: len(data) - 1)
    with pytest.raises(OSError, match="must take all"):
        client.encrypt_stream("demo", io.BytesIO(b"hello"), short)
    if client.engine == "native":
        with pytest.raises(OSError, match="must take all"):
            asyncio.run(AsyncClient(client).encrypt_stream("demo", io.BytesIO(b"hello"), short))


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
def test_own_pin_store_needs_the_pure_engine(
    home: Path, unforced: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    pins: list[Pin] = []

    class Plain(Home):
        pass

    class Storing(Home):
        def put_pin(self, pin: Pin) -> None:
            pins.append(pin)

    assert Client(Plain(home)).engine == "native"
    with pytest.raises(EngineError, match="own put_pin"):
        Client(Storing(home))
    monkeypatch.setenv("QUORATE_ENGINE", "pure")
    with Client(Storing(home), timeout=60) as client:
        assert client.key("demo").public_key == pins[0].public


@on_native
def test_unreadable_home_selects_no_other_engine(home: Path, unforced: None) -> None:
    opened = Home(home)
    (home / "quorate.toml").unlink()
    with pytest.raises(HomeError):
        Client(opened)
