"""STREAM over AES-256-GCM: payloads of any size, in chunks of 64 KiB."""

from __future__ import annotations

import errno
import inspect
import io
from collections.abc import Iterator
from typing import Any, BinaryIO, Protocol, TypeVar

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from .errors import CiphertextError, InvalidError

T = TypeVar("T")

CHUNK = 65_536
TAG = 16
SEALED = CHUNK + TAG
MAX_CHUNKS = 1 << 32


class Source(Protocol):
    """A readable source of bytes."""

    def read(self, size: int = -1, /) -> bytes: ...


def from_bytes(data: bytes) -> Source:
    """Returns a reader of a buffer. `io.BytesIO` alone would take `None` for no bytes."""
    return io.BytesIO(data if isinstance(data, bytes) else memoryview(data).tobytes())


def read_some(reader: Source, size: int) -> bytes:
    """Reads once. Only the end of the input gives no bytes, and a reader may give more than `size`."""
    return checked_piece(_not_awaitable(reader.read(size), "reader"))


def checked_piece(piece: bytes | None) -> bytes:
    """Returns a reader's result as bytes, which stay the same if the reader reuses its buffer."""
    # From a file, `None` means "not yet". Taking it for the end would encrypt a truncated plaintext.
    if piece is None:
        raise TypeError('the reader has returned None: it must block, and return b"" at its end')
    return piece if isinstance(piece, bytes) else memoryview(piece).tobytes()


def write_all(writer: BinaryIO, data: bytes) -> None:
    """Writes all bytes, also to an unbuffered file or socket, which may take only a part of them."""
    while data:
        data = unwritten(writer, data, _not_awaitable(writer.write(data), "writer"))


def unwritten(writer: Any, data: bytes, taken: object) -> bytes:
    """Returns the bytes that are left after a write whose result was `taken`."""
    # Only raw streams and their wrappers have `readall`.
    if hasattr(writer, "readall"):
        if not isinstance(taken, int) or taken <= 0:
            raise BlockingIOError(errno.EAGAIN, "the writer is non-blocking, and takes no more data")
        return data[taken:]
    # Such a writer may have dropped the rest, or count something else, such as compressed bytes. Going on
    # would lose data in the first case, and a second write would repeat it in the other.
    if type(taken) is int and taken < len(data):
        raise OSError(
            f"the writer reports {taken} of {len(data)} bytes: it must take all, and return their number "
            "or None, unless it is an io.RawIOBase"
        )
    return b""


def _not_awaitable(result: T, what: str) -> T:
    """Refuses the result of a call that does its work only when it is awaited."""
    if inspect.isawaitable(result):
        if inspect.iscoroutine(result):
            result.close()
        raise TypeError(f"the {what} is asynchronous: use AsyncClient")
    return result


def _nonce(number: int, last: bool) -> bytes:
    if number >= MAX_CHUNKS:
        raise InvalidError("a stream has at most 2^32 chunks (256 TiB)")
    return bytes(7) + number.to_bytes(4, "big") + bytes([last])


def _chunks(reader: Source, size: int) -> Iterator[tuple[bytes, bool]]:
    """Blocks of `size` bytes, each with whether it is the last; an empty input is one empty block."""
    unread = bytearray()

    def block() -> bytes:
        while len(unread) < size and (more := read_some(reader, size - len(unread))):
            unread.extend(more)
        data = bytes(unread[:size])
        del unread[:size]
        return data

    current = block()
    while True:
        following = block() if len(current) == size else b""
        yield current, not following
        if not following:
            return
        current = following


def seal(key: bytes, reader: Source, writer: BinaryIO) -> int:
    """Seals a stream, and returns the number of bytes read."""
    cipher, total = AESGCM(key), 0
    for number, (chunk, last) in enumerate(_chunks(reader, CHUNK)):
        write_all(writer, cipher.encrypt(_nonce(number, last), chunk, None))
        total += len(chunk)
    return total


def open_stream(key: bytes, reader: Source, writer: BinaryIO) -> None:
    """Opens a stream. Writes verified chunks only; ends in an error unless the last was among them."""
    for chunk in _opened(key, reader):
        write_all(writer, chunk)


class Opener:
    """A reader of a stream's plaintext, which returns only verified chunks.

    After an error, every further read fails too. `b""` always means the stream's true end.
    """

    def __init__(self, key: bytes, reader: Source):
        self._chunks, self._left = _opened(key, reader), b""
        self._error: CiphertextError | None = None

    def read(self, size: int = -1, /) -> bytes:
        if self._error is not None:
            raise self._error
        while not self._left:
            try:
                self._left = next(self._chunks)
            except StopIteration:
                return b""
            except CiphertextError as error:
                self._error = error
                raise
        size = len(self._left) if size < 0 else size
        data, self._left = self._left[:size], self._left[size:]
        return data


def _opened(key: bytes, reader: Source) -> Iterator[bytes]:
    cipher = AESGCM(key)
    for number, (chunk, last) in enumerate(_chunks(reader, SEALED)):
        if len(chunk) < TAG or (len(chunk) == TAG and number > 0):
            raise CiphertextError("the ciphertext is truncated: its end is missing")
        try:
            plain = cipher.decrypt(_nonce(number, last), chunk, None)
        except InvalidTag:
            raise CiphertextError(_fault(cipher, number, chunk, last)) from None
        yield plain


def _fault(cipher: AESGCM, number: int, chunk: bytes, last: bool) -> str:
    if not last:
        return f"the ciphertext was changed: chunk {number} of its payload does not verify"
    try:
        cipher.decrypt(_nonce(number, False), chunk, None)
    except InvalidTag:
        return f"the ciphertext was truncated or changed: its last chunk ({number}) does not verify"
    return "the ciphertext is truncated: its last chunk is missing"
