"""What the state of a key means for encryption. It is the pure engine's copy of the SDK's decision."""

from __future__ import annotations

import re

from .errors import RefusedError
from .key_state import DELETION_TAG, KeyState

#: The codes with which nodes refuse such keys.
_DISABLED, _PENDING_DELETION, _DESTROYED = 15, 16, 17
#: A recovery disables the keys that it holds in a revision that is a multiple of this.
_REVISIONS_PER_ROSTER = 1_000_000


def refusal(state: KeyState, version: int, *, now: int, receipts: int, nodes: int) -> RefusedError | None:
    """Returns the refusal for a version that is disabled, awaits deletion or is destroyed.

    The clock and the nodes' receipts choose only the advice: a deletion counts whatever they say.
    """
    times = [at for at in (state.deletion, _deletion_of(state, version)) if at is not None]
    if not times:
        return _disabled(state, version)
    name, at = state.name, min(times)
    is_whole, is_due = at == state.deletion, at <= now
    subject = name if is_whole else f"version {version} of {name}"
    code, remedy = _PENDING_DELETION, None
    # Before its time, a few nodes must not talk operators out of saving the key.
    if receipts > (0 if is_due else nodes // 2):
        code = _DESTROYED
        text = (
            f"{subject} is destroyed, and nothing brings it back: nobody could decrypt what you encrypt now; "
            f"use {'another key' if is_whole else 'the newest version'}"
        )
    elif is_due:
        remedy = f"quorate key show {name}"
        text = (
            f"{subject} was due for destruction: what you encrypt now would be lost; see what is left of it: "
            f"{remedy}"
        )
    else:
        remedy = f"quorate key cancel-deletion {name}" + ("" if is_whole else f" --version {version}")
        text = (
            f"{subject} awaits its deletion: what you encrypt now is lost then; an operator can still take "
            f"that back: {remedy}"
        )
    error = RefusedError(text, (), code)
    error.key, error._remedy = name, tuple(remedy.split()) if remedy else None
    return error


def _disabled(state: KeyState, version: int) -> RefusedError | None:
    # Writers should outlast a recovery, and their ciphertexts open once it is confirmed.
    is_held = state.disabled is None and state.revision % _REVISIONS_PER_ROSTER == 0
    if is_held or not state.is_retired(version):
        return None
    text = (
        f"version {version} of {state.name} is disabled: nobody could decrypt what you encrypt now; use "
        f"another key or version, or ask an operator: quorate key enable {state.name}"
    )
    error = RefusedError(text, (), _DISABLED)
    error.key = state.name
    return error


def _deletion_of(state: KeyState, version: int) -> int | None:
    """Reads a version's time of deletion from its tag, which has groups like `1-3,5@1760000000000`."""
    tag = dict(state.tags).get(DELETION_TAG, "")
    for ranges, at in re.findall(r"([0-9,-]+)@([0-9]+)", tag):
        for first, last in re.findall(r"([0-9]+)(?:-([0-9]+))?", ranges):
            if int(first) <= version <= int(last or first):
                return int(at)
    return None
