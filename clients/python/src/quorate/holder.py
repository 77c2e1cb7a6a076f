"""The calls of a mandate's holder, who makes and manages keys without operators."""

from __future__ import annotations

import secrets
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta

from ._engine import lacks, on_either_engine
from ._operations import AsyncMandated
from .access import Access, Grant, Grantee
from .board import Facts
from .certificate import Key, KeyRecord
from .errand import ATTEMPTS, Errand, Office, pause
from .errors import (
    CertificateError,
    CodecError,
    ContendedError,
    InvalidError,
    KeyExistsError,
    KeyUnreachableError,
    OrderError,
    OutsideMandateError,
    PartyError,
    UnknownKeyError,
    VerificationError,
)
from .key_state import KeyState
from .mandates import HolderOrder
from .orders import ALLOWS_ABSENCE
from .revising import Effect, _check_grant, _kind, revise
from .roster import ZEROS

#: The milliseconds by which a client's earlier order must precede a call to be no rival of it.
RETRY_GAP = 1000
#: The tags that state what a key demands of its answers.
RESERVED_TAGS = tuple(
    f"quorate:{name}"
    for name in ("cosignatures", "canaries", "publish-ahead", "presignatures", "first-engine")
)


class Mandated:
    """Makes and manages keys under the mandates that a client holds.

    A call returns once enough nodes have signed that its change is in effect. A `MandateError` rests on the
    mandate or on nodes' signatures. After any other error the change may have been made: repeat the call.
    """

    def __init__(self, office: Office | AsyncMandated):
        self._native = office if isinstance(office, AsyncMandated) else None
        if not isinstance(office, AsyncMandated):
            self._office = office

    @on_either_engine
    def create(self, name: str, purpose: str | None = None, *, suite: str | None = None) -> Key:
        """Creates a key to `wrap`, `decrypt`, `sign` or `derive`. The holder can use it when this returns.

        State a purpose, or a suite that implies one. To encrypt data, choose `wrap`, since anybody can write
        ciphertexts for a key to `decrypt`.

        Of several calls for one name, one creates the key and the others raise `KeyExistsError`. A call
        finishes what an interrupted one has begun.
        """
        kind, begun, unfinished = _kind(purpose, suite), self._office.now(), None
        for _ in range(ATTEMPTS):
            errand = Errand(self._office, name)
            key, is_taken = _order(errand, 1, kind, unfinished)
            if key is not None:
                self._grant_to_group(errand)
                return key
            if not is_taken:
                unfinished = None
                continue
            found = errand.facts()
            if found is None or found[0].state.value.deletion is not None:
                raise KeyExistsError(name)
            unfinished = found[0]
            key, is_conducted = _finish(errand, unfinished) if unfinished.ordered == 1 else (None, False)
            if key is not None or unfinished.ordered > 1:
                self._grant_to_group(errand)
                if key is not None and is_conducted and _is_own_retry(errand, key, kind, begun):
                    return key
                raise KeyExistsError(name)
        raise ContendedError(name)

    @on_either_engine
    def rotate(self, name: str, *, from_version: int | None = None) -> Key:
        """Creates the next version of a key. If another call is doing that, both return its version.

        With `from_version`, which needs the native engine, a key that has a later version is only returned.
        The call can then be repeated without making a further one.
        """
        _refuse_version(from_version)
        version = None
        for _ in range(ATTEMPTS):
            errand = Errand(self._office, name)
            if (found := errand.own_facts()) is None:
                continue
            facts, newest = found[0], self._office.fetch(name, None)
            if newest.rsa_public_key is not None:
                raise InvalidError("a mandate makes no RSA keys: operators use `quorate key rotate`")
            version = version or max(newest.version + 1, facts.ordered)
            if newest.version >= version:
                return newest
            key = _finish(errand, facts)[0] if facts.ordered == version else None
            key = key or _order(errand, version, (newest.public.suite, newest.purpose), facts)[0]
            if key is not None:
                return key
        raise ContendedError(name)

    @on_either_engine
    def inspect(self, name: str) -> tuple[KeyState, tuple[Grant, ...]]:
        """Returns the state and the grants of a key, as `t` nodes have just signed them."""
        for _ in range(ATTEMPTS):
            if found := Errand(self._office, name).own_facts():
                return found[0].state.value, found[0].access.value.grants
        raise ContendedError(name)

    @on_either_engine
    def describe(self, name: str, description: str) -> None:
        """Sets the description of a key."""
        self._state(name, Effect.GIVES, lambda state, _: replace(state, description=description))

    @on_either_engine
    def tag(self, name: str, tag: str, value: str | None) -> None:
        """Sets a tag of a key, or removes it if the value is `None`."""
        if tag in RESERVED_TAGS:
            raise OutsideMandateError(f"only operators set the tag {tag}")

        def edit(state: KeyState, _: int) -> KeyState:
            tags = {**dict(state.tags), tag: value}
            return replace(state, tags=tuple(sorted((n, v) for n, v in tags.items() if v is not None)))

        self._state(name, Effect.GIVES, edit)

    @on_either_engine
    def disable(self, name: str, *, version: int | None = None) -> None:
        """Makes nodes refuse every use of a key or, on the native engine, of one version."""
        _refuse_version(version)
        self._state(name, Effect.WITHDRAWS, lambda state, _: replace(state, disabled=None))

    @on_either_engine
    def enable(self, name: str, *, version: int | None = None) -> None:
        """Enables all versions or, on the native engine, one. What operators have disabled stays so."""
        _refuse_version(version)
        self._state(name, Effect.GIVES, lambda state, _: replace(state, disabled=()))

    @on_either_engine
    def schedule_deletion(self, name: str, wait: timedelta) -> int:
        """Stops every use of a key, and has it destroyed after 7 to 30 days, or sooner if the mandate allows.

        Returns the time in milliseconds since 1970, which is the earlier call's if a deletion is pending.
        """

        def edit(state: KeyState, now: int) -> KeyState:
            return replace(state, deletion=state.deletion or now + wait // timedelta(milliseconds=1))

        return self._state(name, Effect.WITHDRAWS, edit).deletion or 0

    @on_either_engine
    def cancel_deletion(self, name: str) -> None:
        """Cancels a deletion that a holder has scheduled."""
        self._state(name, Effect.CANCELS, lambda state, _: replace(state, deletion=None))

    @on_either_engine
    def grant(self, name: str, grant: Grant) -> None:
        """Grants a key to the holder, the mandate's group or a named member, in place of an earlier grant."""
        _check_grant(grant)
        self._access(name, Effect.GIVES, lambda access: access.with_grant(grant))

    @on_either_engine
    def ungrant(self, name: str, grantee: Grantee) -> None:
        """Withdraws a grant, unless only operators could have given it."""
        self._access(name, Effect.WITHDRAWS, lambda access: access.without(grantee))

    def _state(self, name: str, claim: Effect, edit: Callable[[KeyState, int], KeyState]) -> KeyState:
        return revise(self._office, name, claim, lambda f, now: (f.state, edit(f.state.value, now)))

    def _access(self, name: str, claim: Effect, edit: Callable[[Access], Access]) -> None:
        revise(self._office, name, claim, lambda f, _: (f.access, edit(f.access.value)))

    def _grant_to_group(self, errand: Errand) -> None:
        """Grants a new key to the holder's group, since the order that creates a key names only clients."""
        holder = errand.warrant.mandate.holder
        if holder.client is None:
            # Any later revision is a decision about the grants.
            self._access(
                errand.name, Effect.GIVES, lambda a: a if a.revision else a.with_grant(Grant(holder))
            )


def _refuse_version(version: int | None) -> None:
    if version is not None:
        raise lacks("a holder's call that names a version")


def _order(
    errand: Errand, version: int, kind: tuple[str, str], after: Facts | None
) -> tuple[Key | None, bool]:
    """Orders a version after the chain's head. Returns it, or else whether it is taken."""
    head, number = (after.head, after.first_number) if after else (ZEROS, 1)
    now = errand.office.now()
    action = errand.warrant.mandate.creation(errand.name, version, kind, number, now)
    committee, q = errand.warrant.mandate.seat(errand.name)
    # The marker means nothing for a hybrid version.
    marker = ALLOWS_ABSENCE if q < len(committee.members) else b""
    if (order := errand.sign(action, head, now, secrets.token_bytes(32 - len(marker)) + marker)) is None:
        return None, False
    try:
        return _conduct(errand, order), False
    except (PartyError, VerificationError) as failure:
        return None, errand.explain(order, failure)


def _conduct(errand: Errand, order: HolderOrder) -> Key:
    """Has an order carried out, and verifies and pins the version that it creates."""
    link, record = errand.submit(order)
    try:
        key = Key(errand.cluster, KeyRecord.parse(record), None)
    except (CodecError, CertificateError, OrderError) as error:
        text = f"sent a record of key {errand.name} that does not verify: {error}"
        raise VerificationError(link.party, text) from None
    if key.public.order != order.hash:
        raise VerificationError(link.party, f"sent the record of another order than that for {errand.name}")
    return errand.office.pin(link, key)


def _finish(errand: Errand, facts: Facts) -> tuple[Key | None, bool]:
    """Returns the version that the chain orders last, and whether this call had its ceremony conducted.

    Its creator may still be at work, or have died. Without a key, only a new order can create the version.
    """
    running = _running(errand, facts)
    for attempt in range(ATTEMPTS):
        try:
            return errand.office.fetch(errand.name, facts.ordered), False
        except (UnknownKeyError, KeyUnreachableError):
            if running is None:
                break
            pause(attempt)
    return (None, False) if running is None else (_conduct(errand, running), True)


def _running(errand: Errand, facts: Facts) -> HolderOrder | None:
    """Returns the head of the chain, if nodes would still run its ceremony."""
    if facts.creation is None:
        return None
    try:
        order = HolderOrder.parse(facts.creation)
        order.verify(errand.cluster)
    except (CodecError, OrderError):
        return None
    is_current = (
        errand.office.now() <= order.front.expires_at
        and order.front.roster_hash == errand.cluster.roster_hash
        and order.warrant.posting.body == errand.warrant.posting.body
    )
    return order if is_current else None


def _is_own_retry(errand: Errand, key: Key, kind: tuple[str, str], begun: int) -> bool:
    """Returns whether a key's order is this client's failed attempt from before the call, and no rival's."""
    order = HolderOrder.parse(key.birth.order)
    return (
        order.front.issued_at + RETRY_GAP < begun
        and order.warrant.signer == errand.warrant.signer
        and (key.public.suite, key.purpose) == kind
    )
