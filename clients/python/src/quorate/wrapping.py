"""One-time keys from a quorum.

Wrapping verifies every node's proof before it uses a key. Unwrapping checks the ciphertext's commitment
instead, or the proofs if there is none.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from .answers import Answer
from .asking import Asking, Collection, Report, answer_words
from .decrypting import Opened
from .dleq import verify_partials
from .errors import CiphertextError, CodecError
from .request import WrappedHead
from .sharing import combine
from .wrap import CommitmentError, OneTimeKey, Scope

WRONG_COMMITMENT = "the ciphertext was changed, or sealed under another encryption context or another key"


@dataclass(frozen=True)
class Asked:
    """The header and nonce from which a one-time key is computed."""

    header: bytes
    nonce: bytes


@dataclass(frozen=True)
class Committed:
    """A ciphertext that waits for its one-time key."""

    head: WrappedHead

    @property
    def asked(self) -> Asked:
        return Asked(self.head.header, self.head.nonce)


class _Unproved:
    """Accepts any answer. The ciphertext's commitment later reveals a wrong one."""

    def __init__(self, asking: Asking):
        self.asking = asking

    def length(self, items: int) -> int:
        return answer_words(self.asking.key, items)

    def takes(self, node: int, request: bytes, answer: Answer) -> bool:
        return True

    def bad_items(self) -> dict[int, CiphertextError]:
        return {}  # every nonce is valid

    def is_newer(self) -> bool:
        return False


class _Proved(_Unproved):
    """Takes proven answers only."""

    def __init__(self, asking: Asking, scope: Scope, asked: Sequence[Asked]):
        super().__init__(asking)
        self.points = [scope.point(one.nonce) for one in asked]

    def takes(self, node: int, request: bytes, answer: Answer) -> bool:
        statement = self.asking.statement(node, request)
        if answer.proof is None or statement is None:
            return False
        return verify_partials(*statement, self.points, answer.partials[: len(self.points)], answer.proof)


class Request:
    """The nonces that one attempt asks for, under one context."""

    def __init__(self, asking: Asking, asked: Sequence[Asked], label: bytes):
        self.asking, self.asked = asking, asked
        self.scope = Scope(asking.fingerprint, asking.key.name, asking.key.version, label)

    def collection(self, *, prove: bool, needed: int | None = None) -> Collection:
        asking, nonces = self.asking, [one.nonce for one in self.asked]
        judge = _Proved(asking, self.scope, self.asked) if prove else _Unproved(asking)
        return Collection(asking, "wrap", self.scope.label, nonces, judge, prove=prove, needed=needed)


def one_time_keys(asking: Asking, asked: Sequence[Asked], label: bytes) -> tuple[list[OneTimeKey], Report]:
    """Fetches keys with every node's proof, which makes them safe to encrypt under."""
    request = Request(asking, asked, label)
    answers = request.collection(prove=True).gather()
    keys = [_combine(asking, request.scope, one, at, answers) for at, one in enumerate(asked)]
    return keys, asking.report(answers)


def unwrap(asking: Asking, items: Sequence[Committed], label: bytes) -> tuple[Opened, Report]:
    """Fetches payload keys without proofs, and again with proofs if a commitment does not match."""
    request = Request(asking, [item.asked for item in items], label)
    fast = request.collection(prove=False).gather()
    opened = _open(asking, request.scope, items, fast)
    if not any(isinstance(one, CiphertextError) for one in opened):
        return opened, asking.report(fast)
    # Either a ciphertext is bad, or a node lied.
    proved = request.collection(prove=True).gather(set(fast))
    asking.name_turncoats(fast, proved)
    return _open(asking, request.scope, items, proved), asking.report(proved)


def _combine(
    asking: Asking, scope: Scope, asked: Asked, at: int, answers: Mapping[int, Answer]
) -> OneTimeKey:
    shared = combine({i: a.partials[at] for i, a in answers.items()}, asking.key.threshold)
    return scope.one_time_key(asked.header, asked.nonce, shared)


def _open(asking: Asking, scope: Scope, items: Sequence[Committed], answers: Mapping[int, Answer]) -> Opened:
    opened = Opened()
    for at, item in enumerate(items):
        try:
            key = _combine(asking, scope, item.asked, at, answers)
            opened.append(key.committed(item.head.commitment))
        except (CodecError, CommitmentError):
            opened.append(CiphertextError(WRONG_COMMITMENT))
    return opened
