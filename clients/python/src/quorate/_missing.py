"""Takes `None` for empty bytes where releases have done so, and warns of it."""

from __future__ import annotations

import inspect
import warnings


def or_empty(data: bytes | None, what: str) -> bytes:
    """Returns the data. `None`, such as a database's NULL, cannot be told from `b""` afterwards."""
    if data is not None:
        return data
    text = f'{what} is None, and is taken for b"": pass bytes, and handle a missing value yourself'
    warnings.warn(text, RuntimeWarning, stacklevel=_level_of_caller())
    return b""


def _level_of_caller() -> int:
    """Finds the program's own line, since Python shows a warning once for each line."""
    frame, level = inspect.currentframe(), 0
    while frame is not None and frame.f_globals.get("__package__") == __package__:
        frame, level = frame.f_back, level + 1
    return level
