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
    _missing: ImportError | None = error.with_traceback(None)
else:
    _missing = None
    os.register_at_fork(
        before=quorate._native.before_fork,
        after_in_parent=quorate._native.after_fork_in_parent,
        after_in_child=quorate._native.after_fork_in_child,
    )


def default_engine() -> Engine:
    """Returns the engine of new clients: the one that `QUORATE_ENGINE` names, or else the best there is."""
    wanted = os.environ.get(VARIABLE, "")
    if wanted not in ("", "native", "pure"):
        raise EngineError(f"{VARIABLE} is native or pure, got {wanted!r}")
    if wanted == "native" and _missing is not None:
        raise EngineError(f"{VARIABLE}=native, but {_remedy()}")
    return "native" if wanted != "pure" and _missing is None else "pure"


def choose(*, has_stand_ins: bool) -> Engine:
    """Returns the engine of a new client. Only the pure one can use a caller's links or clock."""
    engine = default_engine()
    if has_stand_ins and is_forced():
        raise EngineError(f"only the pure engine takes links or a clock, and {VARIABLE} is native")
    return "pure" if has_stand_ins else engine


def is_forced() -> bool:
    return os.environ.get(VARIABLE) == "native"


def load_error() -> ImportError | None:
    """Returns why the extension does not load, unless the program has asked for the pure engine."""
    return None if os.environ.get(VARIABLE) == "pure" else _missing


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


def lacks(feature: str, reason: str | None = None) -> EngineError:
    """Returns the error for a feature that the pure engine does not have."""
    return EngineError(f"{feature} needs the native engine, but {reason or _remedy()}")


def _remedy() -> str:
    if _missing is not None:
        return f"the extension does not load ({_missing}): install the wheel for this platform"
    return f"this client runs on the pure one: unset {VARIABLE}, and pass neither links nor a clock"


def on_either_engine(pure: Method) -> Method:
    """Makes a method call its namesake in `self._serving()`, unless that is `None`."""

    @functools.wraps(pure)
    def method(self: Any, *arguments: Any, **options: Any) -> Any:
        if (native := self._serving()) is None:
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
