"""The rules under which a client runs on the pure engine because the native one cannot serve it."""

from __future__ import annotations

import functools
import logging

from ._engine import VARIABLE, is_forced
from .errors import EngineError
from .key_state import KeyState

#: What a key can demand, and only the native engine checks.
_DEMANDS = ("cosignatures", "canaries")

log = logging.getLogger("quorate")


def obstacle(journal: str | None) -> str | None:
    """Returns the setting that needs the native engine, if there is one."""
    if is_forced():
        return f"{VARIABLE}=native"
    return None if journal is None else f"the journal {journal}"


def admit(reason: str, journal: str | None) -> None:
    """Warns of a fallback, or raises `EngineError` if a setting forbids it."""
    if (setting := obstacle(journal)) is not None:
        raise EngineError(f"{setting} needs the native engine, but {reason}")
    warn(reason)


@functools.lru_cache(maxsize=64)  # once for each reason
def warn(reason: str) -> None:
    log.warning(
        "%s: using the pure engine, which checks less and is not constant time; %s=pure accepts that",
        reason,
        VARIABLE,
    )


def check_demands(state: KeyState, reason: str) -> None:
    """Refuses a key whose answers the pure engine cannot check."""
    if demands := [name for name in _DEMANDS if f"quorate:{name}" in dict(state.tags)]:
        raise EngineError(
            f"key {state.name} demands {' and '.join(demands)}, so it needs the native engine, but {reason}"
        )
