"""Waits for a call of the native engine under gevent or eventlet, while other greenlets run."""

from __future__ import annotations

import contextlib
import itertools
import sys
import weakref
from collections.abc import Callable
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Any

import quorate

if TYPE_CHECKING:
    from ._native import Call

#: The longest wait in seconds before a call is polled again. No bell rings for a call that a fork has left.
_SLICE = 1.0


def find_listener() -> Listener | None:
    """Returns this thread's listener if sockets are patched. Servers may patch them after a client opens."""
    gevent, eventlet = sys.modules.get("gevent.monkey"), sys.modules.get("eventlet.patcher")
    if gevent is not None and any(map(gevent.is_module_patched, ("socket", "select"))):
        hub = import_module("gevent").get_hub()
        wait_read, locks = import_module("gevent.socket").wait_read, "gevent.lock"
    elif eventlet is not None and any(map(eventlet.is_monkey_patched, ("socket", "select"))):
        hubs = import_module("eventlet.hubs")
        hub = hubs.get_hub().greenlet
        wait_read, locks = partial(hubs.trampoline, read=True), "eventlet.semaphore"
    else:
        return None
    if import_module("greenlet").getcurrent() is hub:
        return None  # the hub's callbacks and signal handlers cannot yield
    listener = _listeners.get(hub)
    if listener is None or listener.bell.is_lost():
        listener = _listeners[hub] = Listener(wait_read, import_module(locks).Semaphore)
    return listener


class Listener:
    """Wakes the greenlets of one hub. The one that has waited longest watches the bell for all."""

    def __init__(self, wait_read: Callable[..., object], semaphore: Callable[[int], Any]):
        self.bell, self._tokens = quorate._native.Bell(), itertools.count()
        self._wait_read, self._semaphore = wait_read, semaphore
        self._waiting: dict[int, Any] = {}

    def event(self, call: Call[Any]) -> tuple[str, Any]:
        token = next(self._tokens)
        woken = self._waiting[token] = self._semaphore(0)
        try:
            while (event := call.poll(self.bell, token)) is None:
                if token == self._watcher():
                    self._watch()
                else:
                    woken.acquire(timeout=_SLICE)
            return event
        finally:
            was_watching = token == self._watcher()
            del self._waiting[token]
            if was_watching and self._waiting:
                self._waiting[self._watcher()].release()

    def _watcher(self) -> int:
        oldest: int = next(iter(self._waiting))
        return oldest

    def _watch(self) -> None:
        with contextlib.suppress(_SliceEnded):
            self._wait_read(self.bell.fileno(), timeout=_SLICE, timeout_exc=_SliceEnded)
        for token in self.bell.rung():
            if token in self._waiting:
                self._waiting[token].release()


class _SliceEnded(Exception):
    """Differs from every timeout of the program, which must end the call."""


_listeners: weakref.WeakValueDictionary[object, Listener] = weakref.WeakValueDictionary()
