"""The choice of a key version for a call whose input names none, so that a rotation changes no result."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Literal

from .certificate import Key
from .decrypting import Opened
from .errors import CiphertextError, InvalidError, KeyUnreachableError, SignatureError

#: The version of a derivation.
Version = int | Literal["newest"]
#: One of the verifications of `Key`, with its message and signature.
Check = Callable[[Key], None]
#: The versions that a search could not reach, each of which may be the wanted one.
Gaps = dict[int, KeyUnreachableError]


def derivation_number(version: Version | None) -> int | None:
    """Returns `None` only for a caller who asks for the newest version."""
    if version == "newest":
        return None
    if version is None or isinstance(version, str):
        raise InvalidError(
            "each version of a key derives different secrets: pass yours as version "
            '(1 if the key was never rotated), or "newest"'
        )
    return version


def refuse_alias(name: str, key: Key) -> None:
    """Once an alias has moved, the same derivation would give another key's secret."""
    if key.name != name:
        raise InvalidError(f"{name} is an alias, which can move: use the key's own name, {key.name}")


def mismatch(check: Check, key: Key) -> SignatureError | None:
    """Returns the error if this version has not made the signature. The caller judges its state."""
    try:
        check(key.allowing_retired())
    except SignatureError as error:
        return error
    return None


def first_signer(check: Check, versions: Iterable[Key]) -> Key | None:
    return next((key for key in versions if mismatch(check, key) is None), None)


def retired(key: Key) -> SignatureError:
    return SignatureError(f"key {key.name} version {key.version} is disabled or scheduled for deletion")


def unopened(results: Opened) -> list[int]:
    """Returns the positions of the items that another version may still open."""
    return [at for at, one in enumerate(results) if isinstance(one, CiphertextError)]


def merge(results: Opened, further: Opened) -> None:
    """Fills in what another version has made of the `unopened` items."""
    for at, one in zip(unopened(results), further, strict=True):
        if not isinstance(one, CiphertextError):
            results[at] = one
