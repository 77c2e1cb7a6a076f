"""The client: it verifies keys from the pinned fingerprint, and asks quorums to use them.

It trusts no coordinator and no single node. It names a lying node and asks another instead.

The code here is the pure engine. On the native one, methods with `on_either_engine` run in `_operations.py`.
"""

from __future__ import annotations

import contextlib
import copy
import io
import os
import secrets
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from datetime import timedelta
from functools import partial
from itertools import takewhile
from typing import Any, BinaryIO, Self, TypeVar

from . import _ahead, _retirement, _versions, jws, sealing, stream
from ._data_key_cache import MAX_ENTRIES, AsyncDataKeyCache, DataKeyCache
from ._engine import Engine, default_engine, lacks, needs_pure, on_either_engine
from ._operations import AsyncMandated, _Operations
from ._outage import Outage
from ._records import _Records
from ._session import APPROVAL_LIFE, AskedUse, Session, log
from ._settings import find_journal, replaced_parts
from ._versions import Check, Gaps, Version
from ._watch import Watches
from .answers import AnswerBook
from .asking import MAX_TTL, Asker, Asking, BadItems, Link, Moved, Report, most_items
from .board import Board
from .certificate import Key, KeyRecord
from .chain import fetch_chain
from .change import Change, Retries, version_change
from .datakey import DATA_KEY_BYTES, DataKey, data_key
from .decrypting import Item, Opened, Opening
from .deriving import derive
from .ecdsa import EcdsaSignature, check_digest
from .ecdsa_signing import MAX_PRESIGNED, presign, sign_leading
from .errand import Office
from .errors import (
    CertificateError,
    CiphertextError,
    CodecError,
    HomeError,
    InvalidError,
    KeyUnreachableError,
    PartyError,
    QuorateError,
    RefusedError,
    RosterError,
    UnknownKeyError,
    UnknownRosterError,
    VerificationError,
    VoidVersionError,
    heaviest,
)
from .frost import MAX_NONCES
from .holder import Mandated
from .home import Home, Pin
from .key_state import KeyState
from .lookout import LeftError, Lookout
from .nonces import NoncePool
from .oaep import DEFAULT_OAEP, Oaep
from .overview import CiphertextKey, KeySummary
from .presignatures import MAX_PRESIGNATURES, Stocks
from .request import MAX_HEAD, Head, encode_context, encode_header
from .roster import Cluster, parse_signed_roster
from .rsa import RsaMessage, Salted, as_message
from .rsa_signing import Absences, most_rsa_items, sign_rsa
from .sealing import Sealed
from .signing import check_lengths, draw_ahead, in_requests, sign
from .states import Shown, States
from .strangers import ADVICE, Strangers
from .transport import Coordinator
from .v1 import client_pb2
from .verdicts import Verdict, Verdicts
from .voprf import Batch, private_input
from .wire import Signed, check_key_name
from .wrap import MAX_WRAP, OneTimeKey, draw_nonce, split_wrapped
from .wrapping import Asked, Committed

T = TypeVar("T")
U = TypeVar("U")
Context = Mapping[str, str] | None

#: The time limit for one operation at one coordinator, in seconds.
TIMEOUT = 10.0
MAX_KEYS = 1024
#: The default of `clock`, which stays known if a test patches `time.time`.
_SYSTEM_CLOCK = time.time
#: The purposes of keys that are used without the nodes, so that only the client can refuse a retired one.
_LOCAL = ("decrypt", "sign")


class Client(_Records):
    """A client of one cluster. Calls block; one client may serve several threads.

    `links` and `clock` need the pure engine.
    """

    def __init__(
        self,
        home: Home,
        *,
        timeout: float = TIMEOUT,
        links: Sequence[Link] | None = None,
        clock: Callable[[], float] = _SYSTEM_CLOCK,
        journal: str | os.PathLike[str] | None = None,
        key_cache: float | None = None,
    ):
        if not 0 < timeout <= MAX_TTL / 1000:
            raise InvalidError("the timeout is more than 0 and at most 60 seconds")
        if key_cache is not None and not 1 <= key_cache <= 3600:
            raise InvalidError("key_cache is 1 to 3600 seconds")
        self._home, self._cluster, self._timeout, self._clock = home, home.cluster, timeout, clock
        self._native: _Operations | None = None
        journal_folder = find_journal(home, journal)
        if default_engine() == "native":
            if links is not None or clock is not _SYSTEM_CLOCK:
                raise needs_pure("links or a clock")
            self._open_native(journal_folder, key_cache)
        elif journal_folder is not None:
            raise lacks(f"the journal {journal_folder}")
        elif key_cache is not None:
            raise lacks("a key cache")
        else:
            self._open_pure(links)

    def _open_native(self, journal_folder: str | None, key_cache: float | None) -> None:
        session = Session.from_home(self._home, self._timeout, journal_folder, key_cache)
        # The engine uses the home's files, so a program's own store would get no pins.
        if replaced := ", ".join(replaced_parts(self._home, session.cluster)):
            session.close()
            raise needs_pure(f"this home's own {replaced}")
        self._native = _Operations(session)

    def _open_pure(self, links: Sequence[Link] | None) -> None:
        home, clock = self._home, self._clock
        self._answers = AnswerBook(home.identity.public)
        self._nonces = NoncePool()
        self._stocks = Stocks()
        self._absences = Absences()
        self._memberships = home.memberships()
        self._given = links is not None
        self._lookout = Lookout(home.detour)
        self._links: list[Link] = list(links) if links is not None else self._coordinators()
        # A caller's own link may not be safe for threads.
        self._outage = Outage(None if self._given else self._probe)
        self._keys: dict[tuple[str, int], Key] = {}
        self._watches = Watches(home, clock)
        board = Board(home.identity, lambda: self._cluster, self._statements)
        self._states = States(home, lambda: self._cluster, self._refresh_roster_from, self._was_saved, board)
        self._office = Office(
            board,
            links=lambda: list(self._links),
            now=lambda: int(clock() * 1000),
            refresh_roster=self.refresh_roster,
            fetch=lambda name, version: self._watched(self._fetch(name, version, fresh=True)),
            pin=lambda link, key: self._watched(self._pin(link, key, is_newest=False)),
        )
        self._verdicts = Verdicts(home, lambda: self._cluster, self._refresh_roster_from)
        self._strangers = Strangers(home.identity, self._statements, self._adopt)
        self._roster_asked = False

    @classmethod
    def open(
        cls,
        home: str | os.PathLike[str],
        *,
        passphrase: bytes | None = None,
        timeout: float = TIMEOUT,
        state: str | os.PathLike[str] | None = None,
        journal: str | os.PathLike[str] | None = None,
        key_cache: float | None = None,
    ) -> Client:
        """Opens the client of a `quorate` home directory, without connecting yet.

        `state` is a writable folder for use with a read-only home (default: `QUORATE_STATE`). `journal` is a
        folder in which the native engine records each request before it sends it.

        With `key_cache`, the native engine caches keys and their states for encryption and verification. For
        so many seconds it can then overlook a rotation, a disabled version or a deletion.
        """
        opened = Home(home, passphrase, state=state)
        return cls(opened, timeout=timeout, **_given(journal=journal, key_cache=key_cache))

    def close(self) -> None:
        if self._native is not None:
            self._native._session.close()
            return
        self._outage.forget()
        self._memberships.close()
        for link in self._links:
            if isinstance(link, Coordinator):
                link.close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"Client({self._home.identity.public.hex()[:16]}…)"

    @property
    def engine(self) -> Engine:
        """Is "native" if the Rust SDK does this client's work, and else "pure"."""
        return "pure" if self._native is None else "native"

    @property
    def cluster(self) -> Cluster:
        return self._cluster if self._native is None else self._native._session.cluster

    def mandated(self) -> Mandated:
        """Returns the calls that this client may make as the holder of a mandate."""
        return Mandated(self._office if self._native is None else AsyncMandated(self._native._session))

    def with_claims(self, claims: Mapping[str, str]) -> Self:
        """Returns a copy whose requests state these claims about their caller, in place of earlier ones.

        Nodes log claims, and grants can require them. A copy is cheap, shares this client's connections, and
        need not be closed. It needs the native engine.
        """
        return self._copy(self._require_native("with_claims").with_claims(claims))

    def with_approvals(
        self,
        reason: str,
        *,
        valid_for: timedelta = APPROVAL_LIFE,
        wait_at_most: timedelta | None = None,
        on_asked: Callable[[AskedUse], object] | None = None,
    ) -> Self:
        """Returns a copy whose calls ask for approval where a rule demands it, and wait for it.

        After `wait_at_most` a call raises `RefusedError`, and the same call continues the request later.
        `on_asked` runs in the caller's thread before the wait. It needs the native engine.
        """
        session = self._require_native("with_approvals")
        return self._copy(session.with_approvals(reason, valid_for, wait_at_most, on_asked))

    def _require_native(self, feature: str) -> Session:
        if self._native is None:
            raise lacks(feature)
        return self._native._session

    def _copy(self, session: Session) -> Self:
        other = copy.copy(self)
        other._native = _Operations(session)
        return other

    def _coordinators(self) -> list[Link]:
        roster, identity = self._cluster.roster, self._home.identity
        keys = {c.tls_key: c.name for c in roster.coordinators}

        def coordinator(party: str, address: str, allowed: dict[bytes, str]) -> Coordinator:
            return Coordinator(party, address, allowed, identity, self._statements)

        if self._home.coordinators:
            links = [coordinator(f"coordinator {a}", a, keys) for a in self._home.coordinators]
        else:
            links = [coordinator(c.name, c.endpoint, {c.tls_key: c.name}) for c in roster.coordinators]
        if len(links) > 1:
            self._lookout.contacts = [link.watch(self._lookout) for link in links]
            remembered = self._lookout.remembered()
            links.sort(key=lambda link: link.address != remembered)
        return list(links)

    def _statements(self) -> list[bytes]:
        return self._memberships.for_request(int(self._clock() * 1000))

    # --- what is believed, and how it comes to be ----------------------------------------------

    def _each(self, work: Callable[[Link], T]) -> T:
        """Runs a call through the coordinators, and once more if a newer roster explains its failure."""
        known, links = self._cluster, self._links
        try:
            return self._first(work)
        except QuorateError as error:
            if error.elsewhere:
                self._strangers.search(links, known, error)
            if isinstance(error, VerificationError):
                # An answer that contradicts a pin or a committee may be honest under a newer roster.
                with contextlib.suppress(PartyError, VerificationError):
                    self._first(self._refresh_roster_from)
            if not (error.elsewhere and _has_other_parties(known, self._cluster)):
                if isinstance(error, PartyError) and error.silent and not self._given:
                    error.args = (f"{error}. {ADVICE}",)
                raise
        return self._first(work)

    def _first(self, work: Callable[[Link], T]) -> T:
        """Runs a call through one coordinator, and tries the next if that one fails or cheats."""
        failures: list[QuorateError] = []
        turns = [(link, False) for link in self._links]
        while turns:
            link, is_last_chance = turns.pop(0)
            if is_last_chance and _is_answer(heaviest(failures)):
                break
            try:
                with self._lookout.patient() if is_last_chance else contextlib.nullcontext():
                    done = work(link)
            except QuorateError as error:
                if not error.elsewhere:
                    raise
                failures.append(error)
                # A useless coordinator that answers quickly must not shut out a good one that had stalled.
                if isinstance(error, LeftError) and not is_last_chance:
                    turns.append((link, True))
                continue
            if link in self._links:  # next time it is asked first
                self._links = [link, *(other for other in self._links if other is not link)]
            return done
        if not failures:
            raise InvalidError("no coordinator is known: the roster names none")
        raise heaviest(failures)

    @on_either_engine
    def refresh_roster(self) -> None:
        """Fetches the roster chain; keeps it if it is longer than what is known."""
        self._each(self._refresh_roster_from)

    def _refresh_roster_from(self, link: Link) -> None:
        rosters = fetch_chain(link, self._timeout)
        if not rosters:
            return
        try:
            self._adopt([parse_signed_roster(data) for data in rosters], link)
        except (CodecError, RosterError) as error:
            raise VerificationError(
                link.party, f"sent a roster chain that does not verify: {error}"
            ) from None

    def _adopt(self, chain: list[Signed], link: Link | None = None) -> None:
        """Verifies a chain, and keeps it if it extends the known one. `link` supplies the seal."""
        with self._home.lock:
            newer = self._cluster.extended(chain)
            if newer is not None:
                self._home.write_roster(newer)
                self._cluster = newer
                # Cached keys may rest on signers whom a seal voids.
                self._keys = {
                    named: key
                    for named, key in self._keys.items()
                    if self._verdicts.judge(key) is Verdict.BELIEVED
                }
        if link is None:
            # A stranger is asked for nothing else, so the next look-up fetches the seal.
            self._roster_asked = self._roster_asked and newer is None
        else:
            # Also for a known chain: the home may have got it without the seal.
            self._verdicts.prefetch(link, self._timeout)
        if newer is not None and not self._given:
            self.close()
            self._links = self._coordinators()

    @on_either_engine
    def key(self, name: str, version: int | None = None) -> Key:
        """Fetches, verifies and pins a key version (default: the newest), by name or alias.

        A version that is disabled, awaits deletion or is destroyed is returned too, and refuses to encrypt
        and to verify. If the cluster is unreachable, the newest pinned version and the last state that the
        client saw stand in for three days. In an outage only the first call waits for that.
        """
        return self._look_up(name, version, _LOCAL)

    def _look_up(self, name: str, version: int | None, purposes: Collection[str]) -> Key:
        """Looks a key up. One of these `purposes` comes with its state, as a handle that follows it."""
        check_key_name(name)
        known = None if version is None else self._keys.get((name, version)) or self._pinned(name, version)
        if known is not None and known.purpose not in purposes:
            return known
        if self._outage.covers(name) and (known := self._last_key(name, version)):
            return self._with_last_state(known) if known.purpose in purposes else known
        began = time.monotonic()
        with self._asking_ahead(name, version, purposes):
            key = self._record(name, version)
            if key.purpose not in purposes:
                return key
            self._learn(key, partial(self._state_for_use, name, key, began))
            return self._watched(key)

    def _asking_ahead(
        self, name: str, version: int | None, purposes: Collection[str]
    ) -> contextlib.AbstractContextManager[None]:
        """Sends the questions that would follow that for a name. Only keys of `purposes` need a state."""
        questions: list[_ahead.Question] = []
        meant = name
        # An alias probably means the key that it meant last time. The look-up itself reports a damaged pin.
        with contextlib.suppress(HomeError, VerificationError):
            meant = self._states.pinned_alias(name) or name
        if meant != name:
            questions.append(client_pb2.KeyStateRequest(name=name))
            if version is None:
                questions.append(client_pb2.GetKeyRequest(name=meant))
        known = self._keys.get((meant, next(iter(self._home.pinned_versions(meant)), 0)))
        if purposes and (known is None or known.purpose in purposes):
            questions.append(client_pb2.KeyStateRequest(name=meant))
        links = [] if self._outage.covers(name) else self._links
        calls = [(link, question) for link in links[:1] for question in questions]
        if meant != name:
            # A name counts as an alias only after every coordinator has been asked for such a key.
            calls += [(link, client_pb2.GetKeyRequest(name=name, version=version or 0)) for link in links[1:]]
        return _ahead.asking(calls, self._timeout)

    def _state_for_use(self, name: str, key: Key, began: float) -> Shown | None:
        """Ends the look-up of a name with the state of its key. In an outage it asks nobody anew."""
        if self._outage.covers(name):
            link = self._links[0]
            begun = _ahead.take(link, client_pb2.KeyStateRequest(name=key.name))
            return None if begun is None else self._states.shown_by(link, key.name, self._timeout, begun)
        try:
            shown = self._shown_states(key.name)
        except PartyError as error:
            self._outage.note(name, key.threshold, error, began)
            raise
        self._outage.note(name, key.threshold, shown, began)
        return shown

    def _probe(self, name: str) -> Shown:
        """Fetches a state on a spare connection, so that other calls need not wait for it."""
        with _ahead.asking([(self._links[0], client_pb2.KeyStateRequest(name=name))], self._timeout):
            return self._shown_states(name)

    def _learn(self, key: Key, ask: Callable[[], Shown | None]) -> None:
        """Fetches a key's state for its handles. Without a grant it asks the key's members."""
        watch, asked = self._watches.get(key.name), time.monotonic()
        try:
            shown = ask()
            is_local = key.purpose in _LOCAL
            if shown and is_local and watch.is_rollback(shown.state(key.name), asked, shown.pinned):
                # Only the members can lower a state, so they are asked as after a denial.
                text = f"shows an earlier state of key {key.name} than its nodes have signed"
                raise PartyError("the cluster", text, denied=True)
        except PartyError as error:
            failure = self._learn_from_members(key) if error.denied else error
            if failure is None:
                return
            # Encryption is meant to work in an outage, until the knowledge is too old.
            watch.note_failure(failure if failure.denied else None)
        except VerificationError as error:
            # A liar gains no more than by silence, and nodes that lag behind the pin look the same.
            log.warning("the last known state of %s stands in: %s", key.name, error)
            watch.note_failure(None)
            watch.lie = error
        except QuorateError as error:
            watch.note_failure(error)
        else:
            if shown is not None:
                # Nodes that are enough to serve a key can also show its changes. A release without states
                # reports about no node at all.
                is_confirmed = shown.has_majority or not 0 < shown.heard < key.threshold
                watch.learn(key, shown.state(key.name), asked, is_confirmed=is_confirmed)
                watch.note_destruction(shown.destruction(key.name), len(self._cluster.roster.nodes))
                return
            watch.note_failure(None)
        self._recall(key)

    def _learn_from_members(self, key: Key) -> PartyError | None:
        def ask(known: Key) -> None:
            asked, cluster, me = time.monotonic(), self._cluster, self._home.identity.public
            state, destroyed = self._first(
                lambda link: _retirement.ask_members(link, cluster, known, me, self._statements())
            )
            watch = self._watches.get(key.name)
            watch.learn(key, state, asked, is_confirmed=True)
            watch.note_destruction(destroyed, len(cluster.roster.nodes))

        known, roster = self._last_key(key.name, None) or key, self._cluster.roster_hash
        try:
            ask(known)
        except PartyError as error:
            # The key may have moved to other nodes, or its nodes have new identities.
            with contextlib.suppress(QuorateError):
                self.refresh_roster()
                newest = self._fetch(key.name, None)
                if (newest.committee, self._cluster.roster_hash) != (known.committee, roster):
                    ask(newest)
                    return None
            return error
        return None

    def _recall(self, key: Key) -> None:
        """Reads the pinned state, so that neither silence nor a lie undoes a deletion that the home saw."""
        watch = self._watches.get(key.name)
        try:
            watch.recall(self._states.pinned_state(key.name))
        except (HomeError, VerificationError) as error:
            watch.note_failure(error)

    def _with_last_state(self, key: Key) -> Key:
        """Gives a key its pinned state. Only for a deletion it asks, since that may have been cancelled."""
        self._recall(key)
        refusal = self._watches.get(key.name).refusal(key.version)
        if refusal is not None and refusal.error_code != "disabled":
            self._learn(key, partial(self._shown_states, key.name))
        return self._watched(key)

    def _watched(self, key: Key) -> Key:
        return self._watches.handle(key, self._renew) if key.purpose in _LOCAL else key

    def _renew(self, key: Key) -> None:
        """Asks for the state of a handle's key, and for a newer roster, which can void versions."""
        with contextlib.suppress(PartyError, VerificationError):
            self.refresh_roster()
        self._learn(key, partial(self._shown_states, key.name))
        if self._verdicts.judge(key.birth) is Verdict.VOID:
            self._watches.get(key.name).void.add(key.public_key)

    def _record(self, name: str, version: int | None) -> Key:
        """Looks a key up without its state. The newest pin stands in for a cluster that does not answer."""
        began = time.monotonic()
        try:
            return self._fetch(name, None) if version is None else self._version(name, version)
        except (UnknownKeyError, PartyError) as error:
            if isinstance(error, UnknownKeyError | KeyUnreachableError) and self._newest_pin(name) is None:
                meant = self._resolve(name)
                if meant is None:
                    raise
                return self._fetch(meant, None) if version is None else self._version(meant, version)
            if version is not None or isinstance(error, UnknownKeyError):
                raise
            if (key := self._last_key(name, None)) is None:
                raise
            self._outage.note(name, key.threshold, error, began)
            return key

    def _last_key(self, name: str, version: int | None) -> Key | None:
        """Returns a pinned version (default: the newest), by name or alias."""
        name = self._states.pinned_alias(name) or name
        version = version or self._newest_pin(name)
        return None if version is None else self._keys.get((name, version)) or self._pinned(name, version)

    def _version(self, name: str, version: int) -> Key:
        """Returns a key version from memory, its pin, or the cluster. Does not resolve aliases."""
        known = self._keys.get((name, version)) or self._pinned(name, version)
        return known or self._fetch(name, version)

    @on_either_engine
    def key_state(self, name: str) -> KeyState:
        """Fetches the verified state of a key, which is never older than the pinned one.

        The revision is 0 if operators have ordered no state.
        """
        return self._shown_states(check_key_name(name)).state(name)

    @on_either_engine
    def signing_key(self, name: str) -> Key:
        """Returns the version that signs: the newest, unless the key's versions are published ahead."""
        newest = self.key(name)
        if newest.version == 1 or newest.purpose != "sign":
            return newest
        signer = self._signer(newest, self._states.pinned_state(newest.name))
        return newest if signer is newest else self._watched(signer)

    @on_either_engine
    def verification_key(self, name: str, version: int | None = None) -> Key:
        """Returns a version (default: the one that signs). Raises `SignatureError` for a retired one.

        It takes one round trip. In an outage, the last state that the client saw decides for three days.
        """
        key, is_retired = self._key_with_status(name, version)
        if is_retired:
            raise _versions.retired(key)
        return key

    @on_either_engine
    def _find_signer(self, name: str, version: int | None, check: Check) -> int:
        """Verifies under the named version, or else any enabled one. Returns the one that has signed."""
        if version is not None:
            key = self.verification_key(name, version)
            check(key)
            return key.version
        key, is_retired = self._key_with_status(name, None)
        if (error := _versions.mismatch(check, key)) is None:
            if is_retired:
                raise _versions.retired(key)
            return key.version
        gaps: Gaps = {}
        signer = _versions.first_signer(check, self._older(key, gaps))
        signer = signer or _versions.first_signer(check, self._later(key, gaps))
        if signer is None:
            raise next(iter(gaps.values()), error)
        return self.verification_key(signer.name, signer.version).version

    def _later(self, key: Key, gaps: Gaps) -> Iterator[Key]:
        """Yields the versions after this one, past a coordinator's cache. In an outage the pins stand in."""
        newest = self._last_key(key.name, None) or key
        if not self._outage.covers(key.name):
            with contextlib.suppress(PartyError):
                newest = self._fetch(key.name, None, fresh=True)
        yield from takewhile(lambda one: one.version > key.version, (newest, *self._older(newest, gaps)))

    def _versions_to_try(self, name: str) -> tuple[list[Key], KeyUnreachableError | None]:
        """Does `_enabled`. If no version is enabled, the list has the newest, which nodes refuse."""
        newest = self.key(name)
        if newest.version == 1:
            return [newest], None
        enabled, gap = self._enabled(newest, self._last_state(newest.name))
        if gap and not enabled:
            raise gap
        return enabled or [newest], gap

    def _enabled(self, newest: Key, state: KeyState) -> tuple[list[Key], KeyUnreachableError | None]:
        """Returns the enabled versions from the newest down, and the error if one is out of reach."""
        gaps: Gaps = {}
        enabled = [key for key in (newest, *self._older(newest, gaps)) if not state.is_retired(key.version)]
        return enabled, next((gap for version, gap in gaps.items() if not state.is_retired(version)), None)

    def _key_with_status(self, name: str, version: int | None) -> tuple[Key, bool]:
        """Returns a version (default: the one that signs), and whether it is retired."""
        key = self.signing_key(name) if version is None else self.key(name, version)
        if self._watches.get(key.name).state.is_retired(key.version):
            return key, True
        key._must_count()
        return key, False

    @on_either_engine
    def list_keys(self) -> list[KeySummary]:
        """Lists the keys that are granted to this client, by name. It needs the native engine."""
        raise lacks("a list of keys")

    @on_either_engine
    def ciphertext_key(self, ciphertext: bytes) -> CiphertextKey:
        """Reads name and version of a ciphertext's key, and asks nobody. It needs the native engine."""
        raise lacks("reading a ciphertext's key")

    def _last_state(self, name: str) -> KeyState:
        try:
            return self.key_state(name)
        except PartyError:
            return self._states.pinned_state(name)

    def _signer(self, newest: Key, state: KeyState) -> Key:
        return next(self._older(newest), newest) if state.holds_back(newest.version) else newest

    def _older(self, key: Key, gaps: Gaps | None = None) -> Iterator[Key]:
        """Yields the versions before this one. One that is out of reach goes to `gaps`, or else raises."""
        for version in range(key.version - 1, 0, -1):
            try:
                yield self._version(key.name, version)
            except KeyUnreachableError as error:
                if gaps is None:
                    raise
                gaps[version] = error
            except UnknownKeyError:
                continue  # its ceremony never finished

    def _resolve(self, alias: str) -> str | None:
        """The key that an alias means."""
        return self._states.resolve(alias, self._shown_states, int(self._clock() * 1000))

    def _shown_states(self, name: str) -> Shown:
        """Fetches states from the first coordinator whose orders verify and are not older than the pins."""
        self._ask_roster_once()
        question = client_pb2.KeyStateRequest(name=name)
        return self._each(
            lambda link: self._states.shown_by(link, name, self._timeout, _ahead.take(link, question))
        )

    def _ask_roster_once(self) -> None:
        if self._roster_asked:
            return
        try:
            self.refresh_roster()
            self._roster_asked = True
        except PartyError:
            pass  # the next request meets the same outage, and reports it

    def _fetch(self, name: str, version: int | None, *, fresh: bool = False) -> Key:
        self._ask_roster_once()
        return self._each(lambda link: self._fetch_from(link, name, version, fresh=fresh))

    def _fetch_from(self, link: Link, name: str, version: int | None, *, fresh: bool) -> Key:
        try:
            return self._fetch_once(link, name, version, fresh=fresh, timeout=self._timeout)
        except VerificationError:
            if version is not None:
                raise
        # A concurrent call may have pinned a new version while that answer was on its way.
        return self._fetch_once(link, name, version, fresh=fresh, timeout=self._timeout)

    def _fetch_once(self, link: Link, name: str, version: int | None, *, fresh: bool, timeout: float) -> Key:
        request = client_pb2.GetKeyRequest(name=name, version=version or 0, fresh=fresh)
        begun = _ahead.take(link, request)
        try:
            answer = (
                begun.result() if begun else link.call("GetKey", request, client_pb2.GetKeyResponse, timeout)
            )
        except KeyUnreachableError:
            if isinstance(lost := self._missing(link, name, version), VoidVersionError):
                raise lost from None
            raise
        except PartyError as error:
            if error.not_found:
                raise self._missing(link, name, version) from None
            raise
        try:
            birth = KeyRecord.parse(answer.record)
            newest = KeyRecord.parse(answer.newest) if answer.newest else None
            try:
                key = Key(self._cluster, birth, newest)
            except UnknownRosterError:
                self._refresh_roster_from(link)
                key = Key(self._cluster, birth, newest)
        except (CodecError, CertificateError, UnknownRosterError) as error:
            raise VerificationError(
                link.party, f"sent a record of key {name} that does not verify: {error}"
            ) from None
        if key.name != name or version not in (None, key.version):
            raise VerificationError(
                link.party,
                f"was asked for key {name} and sent the record of {key.name} version {key.version}",
            )
        self._verdicts.require(link, key, f"a record of key {name} version {key.version}", self._timeout)
        return self._pin(link, key, is_newest=version is None)

    def _missing(self, link: Link, name: str, version: int | None) -> UnknownKeyError:
        """Explains a key that a coordinator does not know. A recovery may have lost a pinned one."""
        lost = [pinned for pinned in self._home.pinned_versions(name) if version in (None, pinned)]
        with contextlib.suppress(PartyError, VerificationError):
            if lost:
                # The pins would otherwise serve encryption in the next outage.
                self._refresh_roster_from(link)
                if all(self._is_void(name, pinned, link) for pinned in lost):
                    return VoidVersionError(name, lost[0])
        return UnknownKeyError(name, version)

    def _was_saved(self, name: str, link: Link | None) -> bool:
        """Returns whether a version from before the newest recovery is pinned, and not proved void."""
        return any(
            (pin := self._home.pin(name, version)) is not None
            and self._verdicts.predates_recovery(pin.birth.order)
            and not self._is_void(name, version, link)
            for version in self._home.pinned_versions(name)
        )

    def _pin(self, link: Link, key: Key, *, is_newest: bool) -> Key:
        """Pins a key. Its public key never changes, and its newest version and epoch never go back.

        A pin that contradicts the key gives way only if the seal proves it void.
        """
        name, version = key.name, key.version
        with self._home.lock:
            for seen in self._home.pinned_versions(name) if is_newest else []:
                if seen > version and not self._is_void(name, seen, link):
                    self._home.pin(name, seen)  # raises if the pin is damaged, or of another cluster
                    raise VerificationError(
                        link.party,
                        f"says that version {version} of key {name} is the newest, but {seen} is pinned",
                    )
            pin = self._home.pin(name, version)
            if pin is not None and (
                pin.public != key.public_key or not pin.birth.public.is_same_key(key.public)
            ):
                if not self._is_void(name, version, link):
                    raise VerificationError(
                        link.party,
                        f"sent another public key for {name} version {version} than the pinned one",
                    )
            elif pin is not None and pin.number >= key.epoch.number:
                pinned = self._verify_pin(name, version, pin)
                if self._verdicts.believes(link, pinned, self._timeout):
                    return self._keep(pinned)
            self._home.put_pin(Pin(key.public_key, key.birth, key.newest))
            return self._keep(key)

    def _newest_pin(self, name: str) -> int | None:
        """Returns the highest pinned version that is not known to be void."""
        return next((v for v in self._home.pinned_versions(name) if not self._is_void(name, v)), None)

    def _is_void(self, name: str, version: int, link: Link | None = None) -> bool:
        """Returns whether the seal proves a pinned version void. `link` supplies its missing parts."""
        try:
            pin = self._home.pin(name, version)
            if pin is None:
                return False
            birth = self._verify_pin(name, version, pin).birth
        except (HomeError, VerificationError):
            return False  # a damaged pin proves nothing, and its readers report it
        if link is None:
            return self._verdicts.judge(birth) is Verdict.VOID
        return not self._verdicts.believes(link, birth, self._timeout)

    def _pinned(self, name: str, version: int) -> Key | None:
        """Returns a pinned key, as far as it is believed under the newest seal."""
        pin = self._home.pin(name, version)
        if pin is None:
            return None
        key = self._verify_pin(name, version, pin)
        if self._verdicts.judge(key) is Verdict.BELIEVED:
            return self._keep(key)
        # The birth alone serves encryption, and a request learns the epoch from the nodes.
        is_born = self._verdicts.judge(key.birth) is Verdict.BELIEVED
        return Key(self._cluster, key.birth, None) if is_born else None

    def _verify_pin(self, name: str, version: int, pin: Pin) -> Key:
        """Verifies a pin again, because the file may have been changed."""
        try:
            key = Key(self._cluster, pin.birth, pin.newest)
        except (CertificateError, UnknownRosterError) as error:
            raise VerificationError("the pin file", f"of key {name} does not verify: {error}") from None
        if (key.name, key.version, key.public_key) != (name, version, pin.public):
            raise VerificationError("the pin file", f"of {name} disagrees with itself")
        return key

    def _keep(self, key: Key) -> Key:
        with self._home.lock:
            if len(self._keys) >= MAX_KEYS:
                self._keys.clear()
            # Another thread may have taken a new seal since this key was judged.
            if self._verdicts.judge(key) is Verdict.BELIEVED:
                self._keys[key.name, key.version] = key
        return key

    # --- encryption ----------------------------------------------------------------------------

    def encrypt(self, key: str | Key, plaintext: bytes, context: Context = None) -> bytes:
        """Encrypts under the newest version of a key that decrypts or wraps, or under that of a `Key`.

        The same context is needed to decrypt. A name costs one round trip for its look-up. With a key that
        decrypts, the encryption itself is local. A key that wraps needs a quorum and a grant, and its
        ciphertexts are 192 bytes shorter.

        A version that is disabled, awaits deletion or is destroyed raises `RefusedError`. In an outage, the
        last state that the client saw decides for three days.
        """
        return self.encrypt_batch(key, [plaintext], context)[0][0]

    @on_either_engine
    def encrypt_batch(
        self, key: str | Key, plaintexts: Iterable[bytes], context: Context = None
    ) -> tuple[list[bytes], Report]:
        """Encrypts many messages under one context, all or none. Returns them in order, with a report.

        For a key that wraps, one request carries up to 1,024 messages (fewer if `t` is above 28, or
        the key is hybrid).
        """
        given = list(plaintexts)
        begun, report = self._begin(key, given, context)
        made = []
        for (head, payload_key), plaintext in zip(begun, given, strict=True):
            out = io.BytesIO()
            out.write(head)
            stream.seal(payload_key, stream.from_bytes(plaintext), out)
            made.append(out.getvalue())
        return made, report

    @on_either_engine
    def encrypt_stream(
        self, key: str | Key, reader: stream.Source, writer: BinaryIO, context: Context = None
    ) -> Report:
        """Encrypts a stream of any size in constant memory."""
        return self._encrypt_stream(key, reader, writer, context)

    def _encrypt_stream(
        self, key: str | Key, reader: stream.Source, writer: BinaryIO, context: Context
    ) -> Report:
        # A stream's plaintext is not known yet, so its nonce depends on the generator alone.
        ((head, payload_key),), report = self._begin(key, [b""], context)
        stream.write_all(writer, head)
        stream.seal(payload_key, reader, writer)
        return report

    def _begin(
        self, key: str | Key, plaintexts: Sequence[bytes], context: Context
    ) -> tuple[list[tuple[bytes, bytes]], Report]:
        """Heads of new ciphertexts, each with the key of its payload."""
        label, public = encode_context(context), self._encryption_key(key)
        header = encode_header(self._cluster.fingerprint, public.name, public.version, public.purpose)
        if public.purpose != "wrap":
            made = [sealing.encapsulate(public, label, header) for _ in plaintexts]
            return [(header + kem, payload_key) for kem, payload_key in made], Report()
        asked = [Asked(header, draw_nonce(plaintext, b"")) for plaintext in plaintexts]
        keys, report = self._sealing_keys(public, asked, label)
        pairs = zip(asked, keys, strict=True)
        return [(header + one.nonce + made.commitment, made.key) for one, made in pairs], report

    def _encryption_key(self, key: str | Key) -> Key:
        if isinstance(key, Key):
            # The client may know a newer epoch than the handle does.
            public = self._watched(self._version(*key._as_target(self._cluster)))
        else:
            public = self.key(key)
        public.must_seal()
        return public

    def _sealing_keys(
        self, key: Key, asked: Sequence[Asked], label: bytes
    ) -> tuple[list[OneTimeKey], Report]:
        """Fetches one-time keys to encrypt under, and fails if a recovery has lost the version."""
        made = self._in_requests(key, sealing.one_time_keys, asked, label)
        # The request may have brought the new roster, and followed the name to another key.
        if self._verdicts.judge(key.birth) is not Verdict.BELIEVED and not self._each(
            lambda link: self._verdicts.believes(link, key.birth, self._timeout)
        ):
            raise VoidVersionError(key.name, key.version)
        return made

    def _in_requests(
        self, key: Key, ask: sealing.Ask[T, U], items: Sequence[T], label: bytes
    ) -> tuple[list[U], Report]:
        """Fetches a result for each item, in as many requests as the key needs."""
        results: list[U] = []
        report, most = Report(), most_items(key)
        for i in range(0, len(items), most):
            more, took = self._work(key, partial(ask, items=items[i : i + most], label=label))
            results += more
            report.add(took)
        return results, report

    @on_either_engine
    def reencrypt(
        self,
        ciphertext: bytes,
        context: Context,
        key: str | Key,
        to_context: Context,
        *,
        from_key: str | None = None,
    ) -> bytes:
        """Decrypts a ciphertext, and encrypts it under another key or a newer version.

        `from_key` is the key that the ciphertext must be under, like the `key` of `decrypt`.
        """
        source, out = stream.from_bytes(ciphertext), io.BytesIO()
        self.reencrypt_stream(source, out, context, key, to_context, **_given(from_key=from_key))
        return out.getvalue()

    @on_either_engine
    def reencrypt_stream(
        self,
        reader: stream.Source,
        writer: BinaryIO,
        context: Context,
        key: str | Key,
        to_context: Context,
        *,
        from_key: str | None = None,
    ) -> Report:
        """Re-encrypts a stream of any size in constant memory.

        If the call raises an error, the output is incomplete.
        """
        target = self._encryption_key(key)  # fail before anything is decrypted
        plaintext, report = self._opener(reader, context, self._required(from_key))
        report.add(self._encrypt_stream(target, plaintext, writer, to_context))
        return report

    # --- wrapping ------------------------------------------------------------------------------

    def wrap(
        self,
        key: str,
        plaintext: bytes,
        context: Context = None,
        *,
        other_data: bytes = b"",
        version: int | None = None,
    ) -> bytes:
        """Wraps up to 64 KiB under a version (default: the newest) of a key that wraps.

        The result is 32 bytes longer than the plaintext, and names neither key nor version. Only the same
        version unwraps it, so pass `version` and store it, or `unwrap` has to search after a rotation.
        `other_data` is authenticated but not encrypted, and no node sees it.
        """
        return self.wrap_batch(key, [(plaintext, other_data)], context, version=version)[0][0]

    @on_either_engine
    def wrap_batch(
        self,
        key: str,
        items: Iterable[tuple[bytes, bytes]],
        context: Context = None,
        *,
        version: int | None = None,
    ) -> tuple[list[bytes], Report]:
        """Wraps pairs of plaintext and other data, all or none. Returns them in order, with a report."""
        label, given = encode_context(context), list(items)
        long = next((len(plaintext) for plaintext, _ in given if len(plaintext) > MAX_WRAP), None)
        if long is not None:
            raise InvalidError(
                f"what is wrapped has at most {MAX_WRAP} bytes, got {long}: encrypt it instead"
            )
        public = self.key(key, version)
        public.must_allow("wrap")
        asked = [Asked(b"", draw_nonce(*item)) for item in given]
        keys, report = self._sealing_keys(public, asked, label)
        made = [a.nonce + k.seal(*item) for a, k, item in zip(asked, keys, given, strict=True)]
        return made, report

    def unwrap(
        self,
        key: str,
        wrapped: bytes,
        context: Context = None,
        *,
        other_data: bytes = b"",
        version: int | None = None,
    ) -> bytes:
        """Unwraps what `wrap` made, under the version that it was wrapped under.

        Without `version` it tries the enabled ones, from the newest down. Nodes count each try as a use.
        """
        ((opened,), _) = self.unwrap_batch(key, [(wrapped, other_data)], context, version=version)
        if isinstance(opened, CiphertextError):
            raise opened
        return opened

    @on_either_engine
    def unwrap_batch(
        self,
        key: str,
        items: Iterable[tuple[bytes, bytes]],
        context: Context = None,
        *,
        version: int | None = None,
    ) -> tuple[Opened, Report]:
        """Unwraps pairs of wrapped data and other data. Returns one result for each, in order.

        Unless the key is hybrid, the format has no key commitment, so every node must send a proof. An error
        about one item is returned in its place, and an error about all is raised.
        """
        label = encode_context(context)
        given = [(wrapped, bytes(memoryview(other))) for wrapped, other in items]
        versions, gap = self._versions_to_try(key) if version is None else ([self.key(key, version)], None)
        first, *others = versions
        opened, report = self._unwrap(first, given, label)
        for public in others:
            if not (left := [given[at] for at in _versions.unopened(opened)]):
                break
            further, took = self._unwrap(public, left, label)
            _versions.merge(opened, further)
            report.add(took)
        if gap and _versions.unopened(opened):
            raise gap
        return opened, report

    def _unwrap(self, public: Key, given: list[tuple[bytes, bytes]], label: bytes) -> tuple[Opened, Report]:
        public.must_allow("wrap")
        split = [_or_error(partial(split_wrapped, wrapped)) for wrapped, _ in given]
        bare = [(*one, other) for one, (_, other) in zip(split, given, strict=True) if isinstance(one, tuple)]
        opened, report = self._in_requests(public, sealing.unwrap_bare, bare, label)
        left = iter(opened)
        return [one if isinstance(one, CiphertextError) else next(left) for one in split], report

    # --- data keys -----------------------------------------------------------------------------

    def data_key(self, key: str | Key, context: Context = None) -> DataKey:
        """A fresh data key of 32 bytes, in the clear and encrypted under a key that decrypts or wraps."""
        return self.data_keys(key, 1, context)[0][0]

    def data_keys(self, key: str | Key, count: int, context: Context = None) -> tuple[list[DataKey], Report]:
        """Creates many data keys, and returns them with a report."""
        drawn = _draw_data_keys(count)
        wrapped, report = self.encrypt_batch(key, drawn, context)
        return [DataKey(*both) for both in zip(drawn, wrapped, strict=True)], report

    def data_key_without_plaintext(self, key: str | Key, context: Context = None) -> bytes:
        """Creates a data key and returns only its encrypted form, for callers that only store it."""
        return self.data_key(key, context).wrapped

    def unwrap_data_key(self, wrapped: bytes, context: Context = None, *, key: str | None = None) -> bytes:
        """Decrypts a data key. `key` is the key that it must be under, as for `decrypt`."""
        return data_key(self.decrypt(wrapped, context, **_given(key=key)))

    def unwrap_data_keys(
        self, wrapped: Iterable[bytes], context: Context = None, *, key: str | None = None
    ) -> tuple[Opened, Report]:
        """Decrypts many data keys. An error about one is returned in its place."""
        opened, report = self.decrypt_batch(wrapped, context, **_given(key=key))
        return _data_keys(opened), report

    def data_key_cache(
        self, *, max_age: float, max_uses: int, max_entries: int = MAX_ENTRIES
    ) -> DataKeyCache:
        """Returns a new cache that reuses a data key for `max_age` seconds, and `max_uses` times at most.

        It keeps `max_entries` keys for encryption, and as many for decryption. It needs the native engine.
        """
        session = self._require_native("a cache of data keys")
        return DataKeyCache(AsyncDataKeyCache(session, max_age, max_uses, max_entries))

    # --- decryption ----------------------------------------------------------------------------

    @on_either_engine
    def decrypt(self, ciphertext: bytes, context: Context = None, *, key: str | None = None) -> bytes:
        """Decrypts a ciphertext with the key that its header names.

        `key` is the name or an alias of the key that the ciphertext must be under, in any version. Another
        one raises `CiphertextError` before a node is asked to decrypt. Without it, whoever can replace the
        ciphertext can put one of their own there, under the public key of any key that this client may use.
        """
        source, out = stream.from_bytes(ciphertext), io.BytesIO()
        self.decrypt_stream(source, out, context, **_given(key=key))
        return out.getvalue()

    @on_either_engine
    def decrypt_stream(
        self, reader: stream.Source, writer: BinaryIO, context: Context = None, *, key: str | None = None
    ) -> Report:
        """Decrypts a stream of any size in constant memory.

        The writer receives only verified plaintext, but a truncated ciphertext raises its error only at the
        end. Wait for the call to return if acting on a prefix would be unsafe.
        """
        plaintext, report = self._opener(reader, context, self._required(key))
        while chunk := plaintext.read():
            stream.write_all(writer, chunk)
        return report

    def _opener(
        self, reader: stream.Source, context: Context, required: str | None
    ) -> tuple[stream.Opener, Report]:
        """Fetches a ciphertext's payload key, and opens its plaintext for reading."""
        label, front = encode_context(context), sealing.read_front(reader, MAX_HEAD)
        item = sealing.split(front, self._cluster.fingerprint)
        key, rest = (
            self._named_key(item.head, required),
            _Joined(front[len(item.head.raw) :], reader),
        )
        (payload_key,), report = self._open(key, [sealing.with_slots(item, key, rest)], label)
        if isinstance(payload_key, CiphertextError):
            raise payload_key
        return stream.Opener(payload_key, rest), report

    @on_either_engine
    def decrypt_batch(
        self, ciphertexts: Iterable[bytes], context: Context = None, *, key: str | None = None
    ) -> tuple[Opened, Report]:
        """Decrypts many ciphertexts under one context. Returns one result for each, in order.

        One request carries up to 1,024 ciphertexts of a key (fewer if `t` is above 28, or the key is
        hybrid). An error about one ciphertext is returned in its place, and an error about all is raised.
        """
        label, given, required = encode_context(context), list(ciphertexts), self._required(key)
        results: dict[int, bytes | CiphertextError] = {}
        groups: dict[tuple[str, int, str], dict[int, Sealed]] = {}
        for at, ciphertext in enumerate(given):
            try:
                item = sealing.split(ciphertext[:MAX_HEAD], self._cluster.fingerprint)
                named = item.head.key, item.head.version, item.head.purpose
                groups.setdefault(named, {})[at] = item
            except CiphertextError as error:
                results[at] = error
        report = Report()
        for group in groups.values():
            try:
                public = self._named_key(next(iter(group.values())).head, required)
            except CiphertextError as error:
                results.update(dict.fromkeys(group, error))
                continue
            rests = {at: io.BytesIO(given[at][len(item.head.raw) :]) for at, item in group.items()}
            whole = {at: _or_error(partial(sealing.with_slots, group[at], public, rests[at])) for at in group}
            results.update({at: one for at, one in whole.items() if isinstance(one, CiphertextError)})
            items = [(at, one) for at, one in whole.items() if not isinstance(one, CiphertextError)]
            for i in range(0, len(items), most_items(public)):
                some = dict(items[i : i + most_items(public)])
                opened, took = self._open(public, list(some.values()), label)
                report.add(took)
                for at, payload_key in zip(some, opened, strict=True):
                    results[at] = _open_payload(payload_key, rests.pop(at))
        return [results[at] for at in range(len(given))], report

    def _required(self, key: str | None) -> str | None:
        """Returns the own name of the key that a caller requires. A pinned name is never an alias."""
        if key is None or self._newest_pin(check_key_name(key)) is not None:
            return key
        with self._asking_ahead(key, None, ()):
            return self._record(key, None).name

    def _named_key(self, head: Head, required: str | None) -> Key:
        """Returns the key that a ciphertext names. Its purpose must match the ciphertext's format."""
        if required not in (None, head.key):
            raise CiphertextError(f"the ciphertext belongs to key {head.key}, not to {required}")
        try:
            key = self._version(head.key, head.version)  # ciphertexts never name aliases
        except VoidVersionError as lost:
            raise CiphertextError(str(lost)) from None
        except UnknownKeyError:
            raise CiphertextError(
                f"the ciphertext names key {head.key} version {head.version}, which the cluster does not "
                "have: it was changed, or the key is gone"
            ) from None
        if key.purpose != head.purpose:  # nothing of this form is ever encrypted under such a key
            raise CiphertextError(
                f"the ciphertext was changed: it names key {key.name}, which is to {key.purpose}"
            )
        if key.is_rsa_oaep:
            raise CiphertextError(f"the ciphertext was changed: it names key {key.name}, an RSA-OAEP key")
        return key

    def _open(self, key: Key, items: Sequence[Sealed], label: bytes) -> tuple[Opened, Report]:
        """Fetches the payload keys of one request's items, which all have their key's format."""
        wrapped = [item for item in items if isinstance(item, Committed)]
        if wrapped:
            return self._work(key, partial(sealing.unwrap, items=wrapped, label=label))
        return self._open_encrypted(key, [item for item in items if isinstance(item, Item)], label)

    def _open_encrypted(self, key: Key, items: Sequence[Item], label: bytes) -> tuple[Opened, Report]:
        """Fetches payload keys. If some items are invalid, asks again without them."""
        results: dict[int, bytes | CiphertextError] = {}
        left, report = list(range(len(items))), Report()
        while left:
            opening = Opening([items[at] for at in left], label)
            try:
                opened, report = self._work(key, partial(sealing.decrypt, opening=opening))
            except BadItems as bad:
                results.update({left[i]: error for i, error in bad.items.items()})
                left = [at for i, at in enumerate(left) if i not in bad.items]
                continue
            results.update(zip(left, opened, strict=True))
            break
        return [results[at] for at in range(len(items))], report

    # --- derivation ----------------------------------------------------------------------------

    def derive(self, key: str, data: bytes, context: Context = None, *, version: Version) -> bytes:
        """Derives a 64-byte secret from an input that no node sees.

        A version always gives the same secret. It needs the key's own name, since an alias can move. With
        `version="newest"`, the secret changes at every rotation.
        """
        return self.derive_batch(key, [data], context, version=version)[0][0]

    @on_either_engine
    def derive_batch(
        self, key: str, inputs: Iterable[bytes], context: Context = None, *, version: Version
    ) -> tuple[list[bytes], Report]:
        """Derives many secrets under one context, all or none. Returns them in order, with a report."""
        label = encode_context(context)
        number = _versions.derivation_number(version)
        public = self.key(key, number)
        if number is not None:
            _versions.refuse_alias(key, public)
        public.must_allow("derive")
        hashed = [private_input(label, data) for data in inputs]
        # The check element takes the place of one item.
        most = most_items(public) - 1
        derived: list[bytes] = []
        report = Report()
        for i in range(0, len(hashed), most):
            batch = Batch(hashed[i : i + most])
            more, took = self._work(public, partial(derive, batch=batch, label=label))
            derived += more
            report.add(took)
        return derived, report

    # --- signatures ----------------------------------------------------------------------------

    def sign(self, key: str, message: bytes, *, version: int | None = None) -> bytes:
        """An Ed25519 signature (64 bytes, RFC 8032) of a message of at most 64 KiB.

        It is verified under the pinned public key before it is given out.
        """
        return self.sign_batch(key, [message], version=version)[0][0]

    @on_either_engine
    def sign_batch(
        self, key: str, messages: Iterable[bytes], context: Context = None, *, version: int | None = None
    ) -> tuple[list[bytes], Report]:
        """Signs many messages, all or none. Returns the signatures in order, with a report.

        One request carries up to 1,024 messages, and each uses one nonce pair of every signer. Nodes see and
        log the context, but do not sign it. Only one version signs.
        """
        work = partial(self._sign, label=encode_context(context), messages=list(messages))
        return self._following_rotation(key, version, work)

    def _following_rotation(self, key: str, version: int | None, work: Callable[[Key], T]) -> T:
        public = self._look_up(key, version, ())
        if version is None and public.version > 1:
            public = self._signer(public, self._states.pinned_state(public.name))
        retries = Retries(self._timeout)
        while True:
            try:
                return work(public)
            except RefusedError as refusal:
                change = version_change(refusal)
                if version is not None or change is None:
                    raise
                # The refusal alone proves nothing, and stands if the cluster shows no other version.
                newest = self._fetch(public.name, None, fresh=True)
                signer = self._signer(newest, self._last_state(newest.name))
                if signer.version != public.version and retries.may_follow():
                    public = signer
                elif not retries.wait_for(change):
                    raise

    def _sign(self, public: Key, messages: list[bytes], label: bytes) -> tuple[list[bytes], Report]:
        public.must_be_ed25519()
        made: list[bytes] = []
        report = Report()
        for some in list(in_requests(public, messages)):
            more, took = self._work(public, partial(sign, pool=self._nonces, label=label, messages=some))
            made += more
            report.add(took)
        return made, report

    @on_either_engine
    def prepare_signing(self, key: str, count: int, *, version: int | None = None) -> None:
        """Has nodes draw nonces or presignatures ahead: the next `count` messages take one round trip each.

        Nodes keep them for ten minutes. An RSA key always signs in one round trip, and draws nothing.
        """
        self._following_rotation(key, version, partial(self._prepare_signing, count=count))

    def _prepare_signing(self, public: Key, count: int) -> None:
        public.must_allow("sign")
        if public.rsa_public_key is not None:
            return
        if public.ecdsa_public_key is not None:
            self._presign(public, count)
            return
        for drawn in range(0, count, MAX_NONCES):
            some = min(count - drawn, MAX_NONCES)
            self._work(public, partial(draw_ahead, pool=self._nonces, count=some))

    def verify(self, key: str, message: bytes, signature: bytes, *, version: int | None = None) -> int:
        """Verifies a signature, and returns the version that has made it. Raises `SignatureError`.

        Every version counts that is not retired, unless `version` names the only one.
        """
        return self._find_signer(key, version, lambda public: public.verify_signature(message, signature))

    # --- ECDSA ---------------------------------------------------------------------------------

    def sign_ecdsa(self, key: str, message: bytes, *, version: int | None = None) -> EcdsaSignature:
        """Signs a message of at most 64 KiB with ECDSA and SHA-256, and verifies the signature.

        The first signature of a key's epoch pairs the signers, and may take six times the timeout.
        """
        return self.sign_ecdsa_batch(key, [message], version=version)[0][0]

    def sign_ecdsa_digest(self, key: str, digest: bytes, *, version: int | None = None) -> EcdsaSignature:
        """Signs a digest of 32 bytes. The grant must name the operation `sign-digest`."""
        return self.sign_ecdsa_batch(key, [digest], digests=True, version=version)[0][0]

    @on_either_engine
    def sign_ecdsa_batch(
        self,
        key: str,
        inputs: Iterable[bytes],
        context: Context = None,
        *,
        digests: bool = False,
        version: int | None = None,
    ) -> tuple[list[EcdsaSignature], Report]:
        """Signs many messages or digests, all or none. Returns the signatures in order, with a report."""
        given = list(map(check_digest, inputs) if digests else inputs)
        work = partial(self._sign_ecdsa, inputs=given, label=encode_context(context), are_digests=digests)
        return self._following_rotation(key, version, work)

    def _sign_ecdsa(
        self, public: Key, inputs: list[bytes], label: bytes, are_digests: bool = False
    ) -> tuple[list[EcdsaSignature], Report]:
        public.must_be_ecdsa()
        check_lengths(inputs)
        stock = self._stocks.for_key(public.name, public.version)
        signatures: list[EcdsaSignature] = []
        report = Report()
        while rest := inputs[len(signatures) : len(signatures) + MAX_PRESIGNED]:
            step = partial(sign_leading, stock=stock, label=label, inputs=rest, are_digests=are_digests)
            # An earlier step may have learnt of a newer epoch.
            more, took = self._work(self._version(public.name, public.version), step)
            signatures += more
            report.add(took)
        return signatures, report

    def _presign(self, public: Key, count: int) -> None:
        if count > MAX_PRESIGNATURES:
            raise InvalidError(f"a client has at most {MAX_PRESIGNATURES} unused presignatures, got {count}")
        stock = self._stocks.for_key(public.name, public.version)
        while count > 0:
            step = partial(presign, stock=stock, label=encode_context(None), count=count)
            count -= self._work(self._version(public.name, public.version), step)

    def verify_ecdsa(
        self, key: str, message: bytes, signature: EcdsaSignature, *, version: int | None = None
    ) -> int:
        """Verifies an ECDSA signature, as `verify` does."""
        return self._find_signer(key, version, lambda public: public.verify_ecdsa(message, signature))

    # --- RSA -----------------------------------------------------------------------------------

    def sign_rsa(self, key: str, message: bytes | RsaMessage, *, version: int | None = None) -> bytes:
        """Signs with RSA, and verifies the signature. Bytes are signed with PKCS#1 v1.5 and SHA-256.

        Nodes see only the digest, so a message can have any length.
        """
        return self.sign_rsa_batch(key, [message], version=version)[0][0]

    @on_either_engine
    def sign_rsa_batch(
        self,
        key: str,
        messages: Iterable[bytes | RsaMessage],
        context: Context = None,
        *,
        version: int | None = None,
    ) -> tuple[list[bytes], Report]:
        """Signs many messages, all or none. Returns the signatures in order, with a report."""
        work = partial(
            self._sign_rsa, messages=list(map(as_message, messages)), label=encode_context(context)
        )
        return self._following_rotation(key, version, work)

    def _sign_rsa(self, public: Key, messages: list[RsaMessage], label: bytes) -> tuple[list[bytes], Report]:
        layer, _ = public.must_be_rsa()
        items, most = [Salted.draw(layer, message) for message in messages], most_rsa_items(layer)
        signatures: list[bytes] = []
        report = Report()
        for at in range(0, len(items), most):
            step = partial(sign_rsa, absences=self._absences, label=label, items=items[at : at + most])
            # An earlier step may have learnt of a newer epoch.
            known = self._keys.get((public.name, public.version), public)
            more, took = self._work(known if known.public.is_same_key(public.public) else public, step)
            signatures += more
            report.add(took)
        return signatures, report

    def verify_rsa(
        self, key: str, message: bytes | RsaMessage, signature: bytes, *, version: int | None = None
    ) -> int:
        """Verifies an RSA signature, as `verify` does."""
        return self._find_signer(key, version, lambda public: public.verify_rsa(message, signature))

    # --- RSA-OAEP ------------------------------------------------------------------------------

    @on_either_engine
    def encrypt_oaep(
        self, key: str, plaintext: bytes, *, oaep: Oaep = DEFAULT_OAEP, version: int | None = None
    ) -> bytes:
        """Encrypts a short message under a version (default: the newest) of an RSA key that decrypts.

        It needs no quorum, and refuses the same keys as `encrypt`. The ciphertext is as long as the modulus,
        and names neither key nor version. Pass `version` and store it, or `decrypt_oaep` has to search.
        """
        return self.key(key, version).encrypt_oaep(plaintext, oaep=oaep)

    def decrypt_oaep(
        self,
        key: str,
        ciphertext: bytes,
        context: Context = None,
        *,
        oaep: Oaep = DEFAULT_OAEP,
        version: int | None = None,
    ) -> bytes:
        """Decrypts RSA-OAEP. It needs the native engine.

        Without `version` it tries the enabled ones, from the newest down. Nodes count each try as a use.
        Every bad ciphertext raises the same `CiphertextError`. Nodes check and log the context, but only the
        label of `oaep` is bound to the ciphertext.
        """
        return self.decrypt_oaep_with_report(key, ciphertext, context, oaep=oaep, version=version)[0]

    @on_either_engine
    def decrypt_oaep_with_report(
        self,
        key: str,
        ciphertext: bytes,
        context: Context = None,
        *,
        oaep: Oaep = DEFAULT_OAEP,
        version: int | None = None,
    ) -> tuple[bytes, Report]:
        """Decrypts as `decrypt_oaep` does, and also reports who answered and who lied."""
        raise lacks("decryption with RSA-OAEP")  # `oaep.py` has the reason

    # --- tokens --------------------------------------------------------------------------------

    def sign_jwt(
        self, key: str, claims: Mapping[str, object], context: Context = None, *, algorithm: str | None = None
    ) -> str:
        """Issues a JSON Web Token. It adds no claims, not even `exp`. Times must be numbers of seconds.

        An Ed25519 key states EdDSA, unless `algorithm` is "Ed25519". An RSA key signs with RS256, unless
        it is RS384, RS512, PS256, PS384 or PS512.
        """
        header, payload = _jwt(claims, algorithm)
        return self.sign_jws(key, payload, context, header=header)

    @on_either_engine
    def jwks(self, key: str, *, algorithm: str | None = None) -> dict[str, list[dict[str, str]]]:
        """Returns the JSON Web Key Set of all versions that are not retired. It needs the cluster."""
        name = self._look_up(key, None, ()).name
        newest = self._fetch(name, None, fresh=True)
        newest.must_allow("sign")
        state = self.key_state(name)
        enabled, gap = self._enabled(newest, state)
        if gap:
            raise gap
        keys = [live.jwk() for live in enabled]
        return {"keys": keys if algorithm is None else [jws.with_algorithm(jwk, algorithm) for jwk in keys]}

    @on_either_engine
    def sign_jws(
        self,
        key: str,
        payload: bytes,
        context: Context = None,
        *,
        header: Mapping[str, object] | None = None,
        version: int | None = None,
    ) -> str:
        """Signs a payload in the compact serialization. Adds `alg`, and `kid` unless the header has one."""
        work = partial(self._sign_jws, header=header or {}, payload=payload, label=encode_context(context))
        return self._following_rotation(key, version, work)

    def _sign_jws(self, public: Key, header: Mapping[str, object], payload: bytes, label: bytes) -> str:
        # The header names this version's public key, so a rotation must build it again.
        jwk = public.jwk()
        text = jws.signing_input(jwk, header, payload)
        if public.rsa_public_key is not None:
            message = jws.rsa_message(str(header.get("alg", jwk["alg"])), text.encode())
            signature = self._sign_rsa(public, [message], label)[0][0]
        elif public.ecdsa_public_key is None:
            signature = self._sign(public, [text.encode()], label)[0][0]
        else:
            signature = self._sign_ecdsa(public, [text.encode()], label)[0][0].to_bytes()
        return f"{text}.{jws.base64url(signature)}"

    # --- asking a quorum -----------------------------------------------------------------------

    def _work(self, key: Key, attempt: Callable[[Asking], T]) -> T:
        try:
            return self._each(lambda link: self._work_through(link, key, attempt))
        except QuorateError as error:
            if isinstance(error, RefusedError):
                error.key = key.name
            # Nobody is at fault for not serving a version that a recovery has lost.
            if self._verdicts.judge(key.birth) is Verdict.VOID:
                raise VoidVersionError(key.name, key.version) from None
            raise

    def _work_through(self, link: Link, key: Key, attempt: Callable[[Asking], T]) -> T:
        """Runs an operation through one coordinator. Follows the key if it changes."""
        retries, first = Retries(self._timeout), None
        while True:
            asking, end = Asking(self._asker(), link, key, first), time.monotonic() + self._timeout
            try:
                return attempt(asking)
            except Moved as moved:
                change, error, first = moved.change, moved.error, asking.first
            accuses_no_node = error.elsewhere
            error.elsewhere = True  # another coordinator may know the newer epoch
            # In an outage the nodes would be awaited once more, so only their own hints reach them.
            asks_nodes = change is not Change.KNOWN_TO_COORDINATOR
            # Without a hint, the lookup must not make the call last beyond its timeout.
            timeout = self._timeout if asks_nodes else end - time.monotonic()
            if timeout <= 0:
                raise error
            try:
                newer = self._fetch_once(link, key.name, key.version, fresh=asks_nodes, timeout=timeout)
            except QuorateError as fault:
                if not asks_nodes:
                    raise error from None
                # A revoked client is shown no newer record, so it cannot verify the refusals of new nodes.
                if accuses_no_node and isinstance(fault, PartyError) and fault.denied:
                    raise
                raise (fault if fault.weight > error.weight else error) from None
            if newer.epoch == key.epoch:
                if retries.wait_for(change):
                    continue
                raise error
            # A void version was created again. A ciphertext shows which key it is under, but a signature or a
            # derived secret would silently be another key's.
            if not newer.public.is_same_key(key.public) and key.purpose not in ("decrypt", "wrap"):
                raise VoidVersionError(key.name, key.version)
            if not retries.may_follow():
                raise InvalidError("the shares of the key keep moving; try again")._coded("unavailable")
            key = newer

    def _asker(self) -> Asker:
        home, answers = self._home, self._answers
        return Asker(self._cluster, home.identity, answers, self._timeout, self._clock, self._memberships)


def _is_answer(error: QuorateError) -> bool:
    """Returns whether working clusters give this error every day, so that it awaits no silent party."""
    return isinstance(error, UnknownKeyError) or (isinstance(error, PartyError) and not error.silent)


def _has_other_parties(before: Cluster, now: Cluster) -> bool:
    return (before.roster.nodes, before.roster.coordinators) != (now.roster.nodes, now.roster.coordinators)


def _given(**options: object) -> dict[str, Any]:
    """Leaves out the options that are not set, since the method of a subclass may not know them."""
    return {name: value for name, value in options.items() if value is not None}


def _draw_data_keys(count: int) -> list[bytes]:
    if count < 0:
        raise InvalidError(f"the number of data keys is 0 or more, got {count}")
    return [secrets.token_bytes(DATA_KEY_BYTES) for _ in range(count)]


def _data_keys(opened: Opened) -> Opened:
    return [one if isinstance(one, CiphertextError) else _or_error(partial(data_key, one)) for one in opened]


def _jwt(claims: Mapping[str, object], algorithm: str | None) -> tuple[dict[str, str], bytes]:
    """Returns the header and the payload of a token."""
    header = {"typ": "JWT"} if algorithm is None else {"typ": "JWT", "alg": algorithm}
    payload = jws.encode_object(claims, "the claims")
    jws.check_times(claims)
    return header, payload


def _or_error(work: Callable[[], T]) -> T | CiphertextError:
    try:
        return work()
    except CiphertextError as error:
        return error


def _open_payload(payload_key: bytes | CiphertextError, payload: stream.Source) -> bytes | CiphertextError:
    if isinstance(payload_key, CiphertextError):
        return payload_key
    out = io.BytesIO()
    try:
        stream.open_stream(payload_key, payload, out)
    except CiphertextError as error:
        return error
    return out.getvalue()


class _Joined:
    """Bytes that were read ahead, then the rest of a reader."""

    def __init__(self, front: bytes, reader: stream.Source):
        self._front, self._reader = front, reader

    def read(self, size: int = -1, /) -> bytes:
        if self._front:
            size = len(self._front) if size < 0 else size
            data, self._front = self._front[:size], self._front[size:]
            return data
        return stream.read_some(self._reader, size)
