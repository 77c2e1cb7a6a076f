"""The reason of a failed call. This is the only module that reads a server's message text."""

from __future__ import annotations

from collections.abc import Mapping

#: The words with which servers that send no reason begin their messages.
_PHRASES = {
    "this identity is no operator's and no client's": "unknown_client",
    "this key is not granted to this client": "not_granted",
    "no node that answered knows the key": "unknown_key",
}


def read_reason(headers: Mapping[str, str], message: str) -> str | None:
    """Returns the reason that a server states, or else the one that an earlier release's words mean."""
    worded = (reason for phrase, reason in _PHRASES.items() if message.startswith(phrase))
    return headers.get("quorate-reason") or next(worded, None)
