"""The ways to wait for a call of the native engine: in a thread, a greenlet or an event loop."""

from __future__ import annotations

import asyncio
import atexit
import inspect
import itertools
import os
import threading
import time
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Protocol

import quorate

from ._greenlets import find_listener
from .stream import checked_piece, read_some, unwritten, write_all

if TYPE_CHECKING:
    from ._native import Call

Event = tuple[str, Any]


class Waiter(Protocol):
    """Waits for a call's events, and for the caller's own functions."""

    async def event(self, call: Call[Any]) -> Event: ...

    async def read(self, reader: Any, size: int) -> bytes: ...

    async def write(self, writer: Any, data: bytes) -> None: ...

    async def notify(self, callback: Callable[[Any], object], value: object) -> None: ...

    def settle(self) -> None: ...


class InThread:
    """Blocks the caller's thread, and never suspends."""

    async def event(self, call: Call[Any]) -> Event:
        while (event := call.poll()) is None:
            _exit.wait(call)
        return event

    async def read(self, reader: Any, size: int) -> bytes:
        return read_some(reader, size)

    async def write(self, writer: Any, data: bytes) -> None:
        write_all(writer, data)

    async def notify(self, callback: Callable[[Any], object], value: object) -> None:
        callback(value)

    def settle(self) -> None:
        quorate._native.settle()


class InThreadOrGreenlet(InThread):
    """Blocks only the caller's greenlet, if the program's sockets do."""

    async def event(self, call: Call[Any]) -> Event:
        if (event := call.poll()) is not None:
            return event
        listener = find_listener()
        return await super().event(call) if listener is None else listener.event(call)


class _Exit:
    """Keeps threads out of the extension's wait once the interpreter ends.

    Before 3.14, Python ends a daemon thread by unwinding its stack, which Rust's frames do not allow.
    """

    def __init__(self) -> None:
        self._has_begun = False
        self._waiting: set[int] = set()
        atexit.register(self._begin)
        os.register_at_fork(after_in_child=self._waiting.clear)

    def wait(self, call: Call[Any]) -> None:
        thread = threading.get_ident()
        try:
            self._waiting.add(thread)
            if not self._has_begun:
                return call.wait()
        finally:
            self._waiting.discard(thread)
        time.sleep(0.001)  # later exit handlers may still use a client

    def _begin(self) -> None:
        self._has_begun = True
        while self._waiting:
            time.sleep(0.001)


_exit = _Exit()


class InLoop:
    """Suspends the caller's task. Blocking readers and writers run in the loop's executor."""

    async def event(self, call: Call[Any]) -> Event:
        loop = asyncio.get_running_loop()
        while (event := call.poll()) is None:
            listener = _listeners.get(loop)
            if listener is None or listener.bell.is_lost():
                listener = _listeners[loop] = _Listener(loop)
            if (event := await listener.poll(call)) is not None:
                break
        return event

    async def read(self, reader: Any, size: int) -> bytes:
        return checked_piece(await _without_blocking(reader.read, size))

    async def write(self, writer: Any, data: bytes) -> None:
        if not hasattr(writer, "drain"):
            while data:
                data = unwritten(writer, data, await _without_blocking(writer.write, data))
            return
        # An `asyncio.StreamWriter` buffers, and belongs to the loop's thread.
        await _settled(writer.write(data))
        await writer.drain()

    async def notify(self, callback: Callable[[Any], object], value: object) -> None:
        await _settled(callback(value))

    def settle(self) -> None:
        """A running loop has descriptors of its own, so its program does not close them all."""


class _Listener:
    """Wakes the tasks of one loop. The loop watches its bell only while a task waits."""

    def __init__(self, loop: asyncio.AbstractEventLoop):
        from ._native import Bell

        self._loop, self.bell, self._tokens = loop, Bell(), itertools.count()
        self._waiting: dict[int, asyncio.Future[None]] = {}

    async def poll(self, call: Call[Any]) -> Event | None:
        """Returns the call's next event, or waits for one and returns `None`."""
        token = next(self._tokens)
        if (event := call.poll(self.bell, token)) is not None:
            return event
        if not self._waiting:
            self._loop.add_reader(self.bell.fileno(), self._wake)
        rung = self._waiting[token] = self._loop.create_future()
        try:
            await rung
        finally:
            del self._waiting[token]
            if not self._waiting and not self._loop.is_closed():
                self._loop.remove_reader(self.bell.fileno())
        return None

    def _wake(self) -> None:
        for token in self.bell.rung():
            if (rung := self._waiting.get(token)) is not None and not rung.done():
                rung.set_result(None)


_listeners: weakref.WeakValueDictionary[asyncio.AbstractEventLoop, _Listener] = weakref.WeakValueDictionary()


async def _without_blocking(function: Callable[[Any], Any], argument: object) -> Any:
    if inspect.iscoroutinefunction(function):
        return await function(argument)
    return await _settled(await asyncio.to_thread(function, argument))


async def _settled(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result
