"""A holder's orders about a key's state and grants, and the number of nodes that prove them."""

from __future__ import annotations

import contextlib
import enum
import secrets
from collections.abc import Callable
from dataclasses import replace
from typing import TypeVar

from .access import Access, Grant
from .board import Facts, Revision, holders
from .errand import ATTEMPTS, Errand, Office, pause
from .errors import (
    CodecError,
    ContendedError,
    InvalidError,
    KeyUnreachableError,
    PartyError,
    UnknownKeyError,
    UnprovenError,
)
from .key_state import KeyState
from .mandates import LINEAGE, SET_ACCESS, SET_STATE
from .orders import Committee
from .wire import OPERATIONS, SUITE_OF, SUITES, Reader, u8

V = TypeVar("V", KeyState, Access)
#: Returns a value's current revision and the wanted value, from the key's orders and the issue time.
Edit = Callable[[Facts, int], tuple[Revision[V], V]]


class Effect(enum.Flag):
    """What an order changes, with the bits of its lineage."""

    GIVES = 1
    WITHDRAWS = 2
    #: It cancels a deletion.
    CANCELS = 4


def revise(office: Office, name: str, claim: Effect, edit: Edit[V]) -> V:
    """Changes a value. `claim` is what the nodes must prove if the value is already as wanted."""
    for attempt in range(ATTEMPTS):
        if (value := _attempt(Errand(office, name), claim, edit)) is not None:
            return value
        pause(attempt)
    raise ContendedError(name)


def _attempt(errand: Errand, claim: Effect, edit: Edit[V]) -> V | None:
    if (found := errand.own_facts()) is None:
        return None
    (facts, nodes), now = found, errand.office.now()
    before, wanted = edit(facts, now)
    wanted = _canonical(wanted)
    if wanted == before.value and not before.merges:
        _prove(errand, claim, nodes)
        return wanted
    # A node that holds only one side of a fork loses what the other side lacks.
    stated = effect(before.value, wanted) | (Effect.WITHDRAWS if before.merges else Effect(0))
    merges = b"".join(order[:10] for order in before.merges).ljust(20, b"\0")
    nonce = LINEAGE + u8(stated.value) + secrets.token_bytes(6) + merges
    wanted = replace(wanted, revision=before.value.revision + 1)
    action = u8(SET_STATE if isinstance(wanted, KeyState) else SET_ACCESS) + wanted.to_bytes()
    if (order := errand.sign(action, before.base, now, nonce)) is None:
        return None
    failure = None
    try:
        errand.submit(order)
    except PartyError as error:
        failure = error
    reports = errand.inspect(order)
    held = holders(reports)
    if len(held) >= errand.committee.threshold:
        _prove(errand, stated if Effect.WITHDRAWS in stated else stated | Effect.GIVES, held)
        return wanted
    # Nodes that have the same change under another order take this one as done.
    if failure or held or reports.fault:
        errand.explain(order, failure or PartyError("the cluster", "too few nodes confirm the order"))
    return None


def _kind(purpose: str | None, suite: str | None) -> tuple[str, str]:
    """Returns the suite and the purpose of a new key, and refuses those that no mandate makes."""
    if purpose is not None and purpose not in SUITE_OF:
        raise InvalidError(f"a purpose is one of {', '.join(SUITE_OF)}")
    if suite is not None and suite.startswith("rsa-"):
        raise InvalidError("a mandate makes no RSA keys: operators create or import them with `quorate key`")
    if suite is not None and suite not in SUITES.values():
        raise InvalidError(f"a suite is one of {', '.join(SUITES.values())}")
    if purpose is not None:
        return suite or SUITE_OF[purpose], purpose
    if suite is None:
        raise InvalidError(
            "a new key needs a purpose or a suite, and keeps that choice permanently. To encrypt data, "
            "choose `wrap`: only granted clients can then write ciphertexts. Choose `decrypt` only if "
            "senders must encrypt offline or without a grant: anybody can then write ciphertexts. The other "
            "purposes are `sign` and `derive`"
        )
    return suite, next((usual for usual in ("decrypt", "derive") if SUITE_OF[usual] == suite), "sign")


def _check_grant(grant: Grant) -> Grant:
    # In a signed grant an empty list stands for all, which a caller whose list has run empty does not mean.
    if grant.operations is not None and not grant.operations:
        raise InvalidError(
            "a grant's operations must not be empty: withdraw the grant to allow none, or pass None to "
            "allow those of the key's purpose"
        )
    for name, values in grant.claims:
        if values is not None and not values:
            raise InvalidError(
                f"the values of claim {name} must not be empty: withdraw the grant to accept no caller, or "
                "pass None to accept every value"
            )
    if not set(grant.operations or ()) <= set(OPERATIONS.values()):
        raise InvalidError("an operation is one of decrypt, sign, derive, wrap, sign-digest")
    return grant


def _canonical(value: V) -> V:
    """Returns a value as nodes would parse it, and refuses one that they would not."""
    try:
        return value.read(Reader(value.to_bytes()))
    except (CodecError, OverflowError, UnicodeError) as error:
        raise InvalidError(str(error)) from None


def effect(before: V, after: V) -> Effect:
    """Returns the effect of replacing a value. A holder changes no aliases and no demands."""
    stated = Effect(0)
    if not after.is_within(before):
        stated |= Effect.GIVES
    if not before.is_within(after):
        stated |= Effect.WITHDRAWS
    if isinstance(before, KeyState) and before.deletion != after.deletion:
        # A deletion stops all uses at once. But it must expire like a grant, since it destroys.
        stated |= Effect.CANCELS if after.deletion is None else Effect.GIVES | Effect.WITHDRAWS
    return stated


def _prove(errand: Errand, claims: Effect, nodes: set[int]) -> None:
    """Checks that these nodes prove the claims in the committee of every version."""
    roster = errand.office.board.cluster().roster
    if all(node.index in nodes for node in roster.nodes):
        return
    identities = {node.identity for node in roster.nodes}
    for committee in _committees(errand):
        n, t = len(committee.members), committee.threshold
        needs = {Effect.GIVES: t, Effect.WITHDRAWS: n - t + 1, Effect.CANCELS: committee.least_q}
        # A replacement under a member's index is no member, and a retired member signs nothing.
        members = {index for index, identity in committee.members if identity in identities}
        needed = min(max(needs[claim] for claim in claims), len(members))
        if len(members & nodes) < needed:
            raise UnprovenError(errand.name, len(members & nodes), needed, sorted(members - nodes))


def _committees(errand: Errand) -> set[Committee]:
    """Returns the committees of a key's versions, which operators may have moved."""
    try:
        newest = errand.office.fetch(errand.name, None)
    except (UnknownKeyError, KeyUnreachableError):
        return {errand.committee}
    committees = {newest.committee}
    for version in range(1, newest.version):
        with contextlib.suppress(UnknownKeyError, KeyUnreachableError):  # its ceremony never finished
            committees.add(errand.office.fetch(errand.name, version).committee)
    return committees
