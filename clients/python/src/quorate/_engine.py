"""The choice between the native engine, which is the Rust SDK, and the pure one."""

from __future__ import annotations

import functools
import os
import resource
import signal
from collections.abc import Callable, Coroutine
from typing import Any, Literal, TypeVar, cast

from .errors import EngineError

T = TypeVar("T")
Method = TypeVar("Method", bound=Callable[..., Any])
Engine = Literal["native", "pure"]

VARIABLE = "QUORATE_ENGINE"
#: The engine's own descriptors lie above this number, which a daemon's first files do not reach.
_DESCRIPTOR_FLOOR = 512
#: The signals that a thread causes itself, and so must not block.
_FAULTS = {signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSEGV, signal.SIGSYS, signal.SIGTRAP}

try:
    # The statement `from . import _native` would report a missing module as a circular import.
    import quorate._native
except ImportError as error:
    _load_error: ImportError | None = error.with_traceback(None)
else:
    _load_error = None
    os.register_at_fork(
        before=quorate._native.before_fork,
        after_in_parent=quorate._native.after_fork_in_parent,
        after_in_child=quorate._native.after_fork_in_child,
    )


def default_engine() -> Engine:
    """Returns the engine of new clients. The pure one checks less, so only `QUORATE_ENGINE` selects it."""
    wanted = os.environ.get(VARIABLE, "")
    if wanted == "pure":
        return "pure"
    if wanted not in ("", "native"):
        raise EngineError(f"{VARIABLE} is native or pure, got {wanted!r}")
    if _load_error is not None:
        raise EngineError(
            f"the extension does not load ({_load_error}): install the wheel for this platform, or build "
            "it with Rust"
        )
    return "native"


def start() -> None:
    """Starts the engine's threads, unless they run. A fork loses them, and so do closed descriptors."""
    if quorate._native.is_running():
        return
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    floor = _DESCRIPTOR_FLOOR if limit == resource.RLIM_INFINITY else min(_DESCRIPTOR_FLOOR, limit // 2)
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, ())
    try:
        # The threads inherit this mask, and so take no signal that is meant for the program.
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals() - _FAULTS)
        quorate._native.start(floor)
    except OSError as error:
        raise EngineError(f"the engine's threads cannot start ({error})") from None
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def lacks(feature: str) -> EngineError:
    """Returns the error for a feature that the pure engine does not have."""
    return EngineError(f"{feature} needs the native engine: install its wheel, and unset {VARIABLE}")


def needs_pure(feature: str) -> EngineError:
    """Returns the error for a feature that the native engine does not have."""
    return EngineError(
        f"only the pure engine can use {feature}. It checks less and is not constant time: "
        f"{VARIABLE}=pure selects it"
    )


def on_either_engine(pure: Method) -> Method:
    """Makes a method call its namesake in `self._native`, unless that is `None`."""

    @functools.wraps(pure)
    def method(self: Any, *arguments: Any, **options: Any) -> Any:
        if (native := self._native) is None:
            return pure(self, *arguments, **options)
        return complete(getattr(native, pure.__name__)(*arguments, **options))

    return cast(Method, method)


def complete(operation: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that blocks instead of suspending, and so needs no event loop."""
    try:
        operation.send(None)
    except StopIteration as end:
        return cast(T, end.value)
    operation.close()
    raise AssertionError("a blocking operation has suspended")
