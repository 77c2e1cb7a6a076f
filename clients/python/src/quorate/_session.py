"""A client's handle of the native engine, which turns the events of calls into results and errors."""

from __future__ import annotations

import functools
import json
import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import TYPE_CHECKING, Any, TypeVar, cast

import quorate

from . import errors
from ._engine import complete, start
from ._guard import Guard, Use
from ._settings import Settings
from ._waiting import InThread, InThreadOrGreenlet, Waiter
from .certificate import Key, KeyRecord
from .conditions import Unmet
from .home import Home
from .roster import Cluster, parse_chain

if TYPE_CHECKING:
    from ._native import Call, Engine, _Failure, _Records

T = TypeVar("T")

#: The default and the longest time from asking for an approval to using it.
APPROVAL_LIFE, MAX_APPROVAL_LIFE = timedelta(minutes=15), timedelta(hours=1)
#: The values of `RefusedError.approval`, by their codes.
_UNAPPROVED = dict(
    enumerate(("unasked", "expired", "different", "pending", "rejected", "spent", "unbound"), 1)
)

log = logging.getLogger("quorate")


@dataclass(frozen=True)
class AskedUse:
    """A use that stands in its approvers' inboxes."""

    #: The ID that `quorate order approve` takes.
    id: str
    approvers: tuple[str, ...]
    #: The SHA-256 of each item, as approvers see it; empty for a derivation.
    digests: tuple[bytes, ...]
    #: The time until which it can be approved and made, in milliseconds since 1970.
    expires_at: int


@dataclass
class _Rosters:
    """The newest chain that a client and its copies have parsed."""

    cluster: Cluster


@dataclass(frozen=True)
class Session:
    """The engine of a client, with its way to wait."""

    engine: Engine
    waiter: Waiter
    rosters: _Rosters
    on_asked: Callable[[AskedUse], object] | None = None
    #: A copy shares the connections of its original, and does not close them.
    is_copy: bool = False

    @classmethod
    def from_home(cls, home: Home, timeout: float, journal: str | None, key_cache: float | None) -> Session:
        """Lets the engine read the home. No other greenlet runs meanwhile, as in any constructor."""
        start()
        engine = quorate._native.Engine(Settings.from_home(home, timeout, journal, key_cache))
        session = cls(engine, InThread(), _Rosters(home.cluster))
        complete(session.result(engine.open()))
        return replace(session, waiter=InThreadOrGreenlet())

    def with_claims(self, claims: Mapping[str, str]) -> Session:
        try:
            return replace(self, engine=self.engine.with_claims(list(claims.items())), is_copy=True)
        except ValueError as error:
            raise errors.InvalidError(str(error)) from None

    def with_approvals(
        self,
        reason: str,
        valid_for: timedelta,
        wait_at_most: timedelta | None,
        on_asked: Callable[[AskedUse], object] | None,
    ) -> Session:
        if not timedelta(0) < valid_for <= MAX_APPROVAL_LIFE:
            raise errors.InvalidError("an approval is valid for more than no time, and at most an hour")
        patience = MAX_APPROVAL_LIFE if wait_at_most is None else max(wait_at_most, timedelta(0))
        try:
            engine = self.engine.with_approvals(reason, valid_for, patience)
        except UnicodeError:
            raise errors.InvalidError("a reason must be valid Unicode") from None
        return replace(self, engine=engine, on_asked=on_asked, is_copy=True)

    def close(self) -> None:
        if not self.is_copy:
            self.engine.close()

    @property
    def cluster(self) -> Cluster:
        known = self.rosters.cluster
        if (text := self.engine.other_rosters(known.roster_hash)) is not None:
            known = self.rosters.cluster = Cluster(known.fingerprint, parse_chain(text))
        return known

    async def key(self, call: Call[_Records]) -> Key:
        return self.read_key(await self.result(call))

    def read_key(self, records: _Records) -> Key:
        key = _key(self.cluster, *records)
        return key._guarded(NativeGuard(self, key)) if key.purpose in ("decrypt", "sign") else key

    async def result(self, call: Call[T], reader: object = None, writer: object = None) -> T:
        """Serves a call until it ends. Any exception meanwhile cancels it."""
        try:
            while True:
                kind, value = await self.waiter.event(call)
                if kind == "done":
                    return cast(T, value)
                if kind == "failed":
                    raise failure(value)
                if kind == "read":
                    call.feed(await self.waiter.read(reader, value))
                elif kind == "write":
                    await self.waiter.write(writer, value)
                elif self.on_asked is not None:
                    use, approvers, digests, expires_at = value
                    asked = AskedUse(use, tuple(approvers), tuple(digests), expires_at)
                    await self.waiter.notify(self.on_asked, asked)
        finally:
            call.cancel()
            self.waiter.settle()
            for warning in quorate._native.take_warnings():
                log.warning("%s", warning)


class NativeGuard(Guard):
    """Asks the engine at every use, so that a child process uses its own client.

    That only computes, and suspends no task or greenlet, unless the engine's knowledge is overdue.
    """

    def __init__(self, session: Session, key: Key):
        self._session, self._key = session, (key.name, key.version, key.public_key)

    def check(self, use: Use) -> None:
        start()
        engine = self._session.engine
        self._wait((engine.check_encryption if use == "encrypt" else engine.check_verification)(self._key))

    def encrypt(self, plaintext: bytes, label: bytes) -> bytes:
        start()
        return self._wait(self._session.engine.encrypt_under(self._key, plaintext, label))

    def _wait(self, call: Call[T]) -> T:
        try:
            kind, value = complete(InThread().event(call))
        finally:
            call.cancel()
        if kind == "failed":
            raise failure(value)
        return cast(T, value)


@functools.lru_cache(maxsize=1024)
def _key(cluster: Cluster, birth: bytes, newest: bytes, sender: bytes | None) -> Key:
    """Makes the public class from records that the engine has verified. It takes milliseconds."""
    key = Key(cluster, KeyRecord.parse(birth), None if newest == birth else KeyRecord.parse(newest))
    key._sender = sender
    return key


def failure(failed: _Failure) -> errors.QuorateError:
    """Makes the error that the pure engine would raise, with the message of the Rust SDK."""
    name, message, attributes = failed
    given = json.loads(attributes)
    diagnostic = given.pop("diagnostic", None)
    error = _error(getattr(errors, name), message, given)
    if diagnostic is not None:
        error.error_code = diagnostic["code"]
        if isinstance(error, errors.RefusedError):
            error.key = diagnostic["fields"].get("key")
            if not error.nodes and diagnostic["remedy"]:
                error._remedy = tuple(diagnostic["remedy"]["argv"])
    error.args = (message,)
    return error


def _error(kind: type[errors.QuorateError], message: str, given: dict[str, Any]) -> errors.QuorateError:
    if kind is errors.RefusedError:
        why = given["unmet"]
        unmet = why and Unmet(why["retry_at"], why["rule"])
        refusal = errors.RefusedError(message, given["nodes"], given["code"], unmet=unmet)
        refusal.approval = why and _UNAPPROVED.get(why["approval"])
        return refusal
    if kind is errors.VerificationError:
        return errors.VerificationError(what=message, **given)
    if issubclass(kind, errors.PartyError):
        return kind("", message, **given)
    return kind(**given) if given else kind(message)
