"""The operations of the native engine. `Client` runs them without an event loop, `AsyncClient` in one.

Each has the signature and the meaning of its namesake in `Client` or `Mandated`.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Callable, Iterable, Mapping
from datetime import timedelta
from typing import TYPE_CHECKING, Any, SupportsInt, TypeVar, cast

from ._engine import start
from ._session import Session, failure
from ._versions import Check, Version, derivation_number, first_signer, merge, mismatch, retired, unopened
from .access import Access, Grant, Grantee
from .asking import Report
from .certificate import Key
from .datakey import DATA_KEY_BYTES, DataKey
from .decrypting import Opened
from .ecdsa import EcdsaSignature, check_digest
from .errors import CiphertextError, EngineError, InvalidError, OutsideMandateError, QuorateError
from .jws import encode_object
from .key_state import KeyState
from .oaep import DEFAULT_OAEP, Oaep
from .overview import CiphertextKey, KeySummary
from .request import encode_context
from .revising import _canonical, _check_grant, _kind
from .rsa import RsaMessage, as_message
from .wire import Reader, check_key_name

if TYPE_CHECKING:
    from ._native import Engine, Holder, _Each, _Made, _Named, _Nodes, _Oaep, _Opened, _Reading

T = TypeVar("T")
Context = Mapping[str, str] | None
#: For each item, in order, its result or its error.
Results = list[bytes | QuorateError]
#: A ciphertext, a context, and perhaps the key that the ciphertext must be under.
ToDecrypt = tuple[bytes, Context] | tuple[bytes, Context, str | None]
#: A ciphertext and its context, the new key and context, and perhaps the key that it must be under.
ToReencrypt = (
    tuple[bytes, Context, str | Key, Context] | tuple[bytes, Context, str | Key, Context, str | None]
)
#: A key, an input, a context and a version.
ToDerive = tuple[str, bytes, Context, Version]


class _Operations:
    """The calls from which a client's other calls are made."""

    def __init__(self, session: Session):
        self._session = session

    @property
    def _engine(self) -> Engine:
        start()
        return self._session.engine

    async def refresh_roster(self) -> None:
        await self._session.result(self._engine.refresh_roster())

    async def key(self, name: str, version: int | None = None) -> Key:
        return await self._session.key(self._engine.key(_named(name, version)))

    async def key_state(self, name: str) -> KeyState:
        return KeyState.read(Reader(await self._session.result(self._engine.key_state(check_key_name(name)))))

    async def signing_key(self, name: str) -> Key:
        return await self._session.key(self._engine.signing_key(check_key_name(name)))

    async def verification_key(self, name: str, version: int | None = None) -> Key:
        return await self._session.key(self._engine.verification_key(_named(name, version)))

    async def _find_signer(self, name: str, version: int | None, check: Check) -> int:
        if version is not None:
            key = await self.verification_key(name, version)
            check(key)
            return key.version
        session = self._session
        records, is_retired = await session.result(self._engine.signer_with_status(check_key_name(name)))
        key = session.read_key(records)
        if (error := mismatch(check, key)) is None:
            if is_retired:
                raise retired(key)
            return key.version
        for is_later in (False, True):
            others = await session.result(self._engine.other_versions((key.name, key.version), is_later))
            if signer := first_signer(check, map(session.read_key, reversed(others))):
                return (await self.verification_key(signer.name, signer.version)).version
        raise error

    async def list_keys(self) -> list[KeySummary]:
        listed = json.loads(await self._session.result(self._engine.list_keys()))
        return [KeySummary(**{name: _frozen(value) for name, value in key.items()}) for key in listed]

    async def ciphertext_key(self, ciphertext: bytes) -> CiphertextKey:
        return CiphertextKey(*await self._session.result(self._engine.ciphertext_key(ciphertext)))

    async def encrypt_batch(
        self, key: str | Key, plaintexts: Iterable[bytes], context: Context = None
    ) -> tuple[list[bytes], Report]:
        label, given = encode_context(context), list(plaintexts)
        return await self._made(self._engine.encrypt_batch(self._target(key), given, label))

    async def encrypt_stream(
        self, key: str | Key, reader: Any, writer: Any, context: Context = None
    ) -> Report:
        call = self._engine.encrypt_stream(self._target(key), encode_context(context))
        return _report(await self._session.result(call, reader, writer))

    async def reencrypt(
        self,
        ciphertext: bytes,
        context: Context,
        key: str | Key,
        to_context: Context,
        *,
        from_key: str | None = None,
    ) -> bytes:
        reading, to_label = _reading(context, from_key), encode_context(to_context)
        return await self._session.result(
            self._engine.reencrypt(ciphertext, reading, self._target(key), to_label)
        )

    async def reencrypt_stream(
        self,
        reader: Any,
        writer: Any,
        context: Context,
        key: str | Key,
        to_context: Context,
        *,
        from_key: str | None = None,
    ) -> Report:
        reading, to_label = _reading(context, from_key), encode_context(to_context)
        call = self._engine.reencrypt_stream(reading, self._target(key), to_label)
        return _report(await self._session.result(call, reader, writer))

    async def wrap_batch(
        self,
        key: str,
        items: Iterable[tuple[bytes, bytes]],
        context: Context = None,
        *,
        version: int | None = None,
    ) -> tuple[list[bytes], Report]:
        label = encode_context(context)
        return await self._made(self._engine.wrap_batch(_named(key, version), _pairs(items), label))

    async def unwrap_batch(
        self,
        key: str,
        items: Iterable[tuple[bytes, bytes]],
        context: Context = None,
        *,
        version: int | None = None,
    ) -> tuple[Opened, Report]:
        label = encode_context(context)
        pairs = [(_ciphertext(wrapped), other) for wrapped, other in items]
        first, *others = (
            await self._session.result(self._engine.versions_to_try(check_key_name(key)))
            if version is None
            else [_named(key, version)]
        )
        opened, report = await self._opened(self._engine.unwrap_batch(first, pairs, label))
        for named in others:
            if not (left := [pairs[at] for at in unopened(opened)]):
                break
            further, took = await self._opened(self._engine.unwrap_batch(named, left, label))
            merge(opened, further)
            report.add(took)
        return opened, report

    async def decrypt(self, ciphertext: bytes, context: Context = None, *, key: str | None = None) -> bytes:
        return await self._session.result(self._engine.decrypt(ciphertext, _reading(context, key)))

    async def decrypt_stream(
        self, reader: Any, writer: Any, context: Context = None, *, key: str | None = None
    ) -> Report:
        call = self._engine.decrypt_stream(_reading(context, key))
        return _report(await self._session.result(call, reader, writer))

    async def decrypt_batch(
        self, ciphertexts: Iterable[bytes], context: Context = None, *, key: str | None = None
    ) -> tuple[Opened, Report]:
        given = list(map(_ciphertext, ciphertexts))
        return await self._opened(self._engine.decrypt_batch(given, _reading(context, key)))

    async def derive_batch(
        self, key: str, inputs: Iterable[bytes], context: Context = None, *, version: Version
    ) -> tuple[list[bytes], Report]:
        label, given = encode_context(context), list(map(_check_input, inputs))
        named = _named(key, derivation_number(version))
        return await self._made(self._engine.derive_batch(named, given, label))

    async def encrypt_each(self, items: Iterable[tuple[str | Key, bytes, Context]]) -> Results:
        def convert(key: str | Key, plaintext: bytes, context: Context) -> tuple[_Named, bytes, bytes]:
            return self._target(key, _key), _data(plaintext, "the plaintext"), _label(context)

        return await self._for_each(self._engine.encrypt_each, convert, items)

    async def decrypt_each(self, items: Iterable[ToDecrypt]) -> Results:
        return await self._for_each(self._engine.decrypt_each, _sealed, items)

    async def reencrypt_each(self, items: Iterable[ToReencrypt]) -> Results:
        def convert(
            sealed: bytes, old: Context, key: str | Key, new: Context, from_key: str | None = None
        ) -> tuple[bytes, _Reading, _Named, bytes]:
            return *_sealed(sealed, old, from_key), self._target(key, _key), _label(new)

        return await self._for_each(self._engine.reencrypt_each, convert, items)

    async def data_key_each(self, items: Iterable[tuple[str | Key, Context]]) -> list[DataKey | QuorateError]:
        drawn = [(key, secrets.token_bytes(DATA_KEY_BYTES), context) for key, context in items]
        results = zip(drawn, await self.encrypt_each(drawn), strict=True)
        return [DataKey(item[1], one) if isinstance(one, bytes) else one for item, one in results]

    async def derive_each(self, items: Iterable[ToDerive]) -> Results:
        def convert(
            key: str, data: bytes, context: Context, version: Version | None = None
        ) -> tuple[_Named, bytes, bytes]:
            named = _key(key, derivation_number(version))
            return named, _check_input(_data(data, "the input")), _label(context)

        return await self._for_each(self._engine.derive_each, convert, items)

    async def sign_batch(
        self, key: str, messages: Iterable[bytes], context: Context = None, *, version: int | None = None
    ) -> tuple[list[bytes], Report]:
        label = encode_context(context)
        return await self._made(self._engine.sign_batch(_named(key, version), list(messages), label))

    async def prepare_signing(self, key: str, count: int, *, version: int | None = None) -> None:
        await self._session.result(self._engine.prepare_signing(_named(key, version), max(count, 0)))

    async def sign_ecdsa_batch(
        self,
        key: str,
        inputs: Iterable[bytes],
        context: Context = None,
        *,
        digests: bool = False,
        version: int | None = None,
    ) -> tuple[list[EcdsaSignature], Report]:
        given = list(map(check_digest, inputs) if digests else inputs)
        sign = self._engine.sign_ecdsa_digests if digests else self._engine.sign_ecdsa_messages
        signatures, report = await self._made(sign(_named(key, version), given, encode_context(context)))
        return list(map(EcdsaSignature.from_bytes, signatures)), report

    async def sign_rsa_batch(
        self,
        key: str,
        messages: Iterable[bytes | RsaMessage],
        context: Context = None,
        *,
        version: int | None = None,
    ) -> tuple[list[bytes], Report]:
        given = [
            (m.digest, m.hash, m.salt_bytes if m.padding == "pss" else None)
            for m in map(as_message, messages)
        ]
        return await self._made(
            self._engine.sign_rsa_batch(_named(key, version), given, encode_context(context))
        )

    async def encrypt_oaep(
        self, key: str, plaintext: bytes, *, oaep: Oaep = DEFAULT_OAEP, version: int | None = None
    ) -> bytes:
        return await self._session.result(
            self._engine.encrypt_oaep(_named(key, version), _oaep(oaep), plaintext)
        )

    async def decrypt_oaep_with_report(
        self,
        key: str,
        ciphertext: bytes,
        context: Context = None,
        *,
        oaep: Oaep = DEFAULT_OAEP,
        version: int | None = None,
    ) -> tuple[bytes, Report]:
        named, label = _named(key, version), encode_context(context)
        (plaintext,), report = await self._made(
            self._engine.decrypt_oaep(named, _oaep(oaep), ciphertext, label)
        )
        return plaintext, report

    async def jwks(self, key: str, *, algorithm: str | None = None) -> dict[str, list[dict[str, str]]]:
        text = await self._session.result(self._engine.jwks(check_key_name(key), algorithm))
        return cast(dict[str, list[dict[str, str]]], json.loads(text))

    async def sign_jws(
        self,
        key: str,
        payload: bytes,
        context: Context = None,
        *,
        header: Mapping[str, object] | None = None,
        version: int | None = None,
    ) -> str:
        members, label = encode_object(header or {}, "the header"), encode_context(context)
        (token,), _ = await self._made(self._engine.sign_jws(_named(key, version), members, payload, label))
        return token.decode()

    def _target(self, key: str | Key, by_name: Callable[[str], _Named] | None = None) -> _Named:
        """Names the key of an encryption. Only a handle has a version, and its state is checked here."""
        return (
            key._as_target(self._session.rosters.cluster)
            if isinstance(key, Key)
            else (by_name or _named)(key)
        )

    async def _for_each(
        self, call: Callable[[list[T]], _Each], convert: Callable[..., T], items: Iterable[Iterable[Any]]
    ) -> Results:
        """Makes a call with the items that `convert` accepts. The others keep its error in their place."""
        converted: list[T | QuorateError] = []
        for item in items:
            try:
                converted.append(convert(*item))
            except QuorateError as error:
                converted.append(error)
        valid = [one for one in converted if not isinstance(one, QuorateError)]
        answered = await self._session.result(call(valid))
        results = (one if isinstance(one, bytes) else failure(one) for one in answered)
        return [one if isinstance(one, QuorateError) else next(results) for one in converted]

    async def _made(self, call: _Made) -> tuple[list[bytes], Report]:
        results, nodes = await self._session.result(call)
        return results, _report(nodes)

    async def _opened(self, call: _Opened) -> tuple[Opened, Report]:
        results, nodes = await self._session.result(call)
        opened = [one if isinstance(one, bytes) else cast(CiphertextError, failure(one)) for one in results]
        return opened, _report(nodes)


class AsyncMandated:
    """The calls of `Mandated`, to be awaited. A call that is cancelled may still make its change."""

    def __init__(self, session: Session):
        self._session = session

    @property
    def _holder(self) -> Holder:
        start()
        return self._session.engine.holder()

    async def create(self, name: str, purpose: str | None = None, *, suite: str | None = None) -> Key:
        suite, purpose = _kind(purpose, suite)
        return await self._session.key(self._holder.create(check_key_name(name), purpose, suite))

    async def rotate(self, name: str, *, from_version: int | None = None) -> Key:
        return await self._session.key(self._holder.rotate(_named(name, from_version)))

    async def inspect(self, name: str) -> tuple[KeyState, tuple[Grant, ...]]:
        state, access = await self._session.result(self._holder.inspect(check_key_name(name)))
        return KeyState.read(Reader(state)), Access.read(Reader(access)).grants

    async def describe(self, name: str, description: str) -> None:
        _canonical(KeyState(check_key_name(name), description=description))
        await self._session.result(self._holder.describe(name, description))

    async def tag(self, name: str, tag: str, value: str | None) -> None:
        _canonical(KeyState(check_key_name(name), tags=() if value is None else ((tag, value),)))
        await self._session.result(self._holder.tag(name, tag, value))

    async def disable(self, name: str, *, version: int | None = None) -> None:
        await self._session.result(self._holder.disable(_named(name, version)))

    async def enable(self, name: str, *, version: int | None = None) -> None:
        await self._session.result(self._holder.enable(_named(name, version)))

    async def schedule_deletion(self, name: str, wait: timedelta) -> int:
        if wait < timedelta(0):
            raise OutsideMandateError("a deletion is not before its order")
        return await self._session.result(self._holder.schedule_deletion(check_key_name(name), wait))

    async def cancel_deletion(self, name: str) -> None:
        await self._session.result(self._holder.cancel_deletion(check_key_name(name)))

    async def grant(self, name: str, grant: Grant) -> None:
        (grant,) = _canonical(Access(check_key_name(name), 1, (_check_grant(grant),))).grants
        await self._session.result(self._holder.grant(name, grant.to_bytes()))

    async def ungrant(self, name: str, grantee: Grantee) -> None:
        # A client's name is only a label, and need not be a valid one.
        known = grantee if grantee.client is None else Grantee("client", grantee.client)
        await self._session.result(self._holder.ungrant(check_key_name(name), known.to_bytes()))


def _named(name: str, version: int | None = None) -> _Named:
    if version is not None and not 0 < version < 2**32:
        raise InvalidError(f"the versions of a key begin at 1, and end below 2^32; got {version}")
    if version is not None and version == int(version):
        version = int(version)  # tables and JSON yield 1.0
    return check_key_name(name), version


def _reading(context: Context, key: str | None) -> _Reading:
    return encode_context(context), None if key is None else check_key_name(key)


def _sealed(ciphertext: bytes, context: Context, key: str | None = None) -> tuple[bytes, _Reading]:
    """Lets each part of a record that is to be decrypted fail in its place."""
    return _data(ciphertext, "the ciphertext"), (_label(context), None if key is None else _key(key)[0])


def _ciphertext(item: bytes | str | list[int]) -> bytes:
    """Lets a row that was never encrypted fail in its place, not the whole batch."""
    return b"" if isinstance(item, str | list) else item


def _data(data: bytes, what: str) -> bytes:
    """Lets a database's NULL, or a text, fail in its place."""
    try:
        memoryview(data)
    except TypeError:
        raise InvalidError(f"{what} must be bytes, got {type(data).__name__}") from None
    return data


def _key(name: str, version: int | None = None) -> _Named:
    """Lets a name or a version of another type fail in its place."""
    if not isinstance(name, str):
        raise InvalidError(f"the key must be a str, got {type(name).__name__}")
    if version is not None and (not isinstance(version, SupportsInt) or version % 1):
        raise InvalidError(f"the version must be a whole number, got {version!r}")
    return _named(name, version)


def _label(context: Context) -> bytes:
    """Lets a context with a row's number, or with a NULL, fail in its place."""
    try:
        return encode_context(context)
    except AttributeError:
        raise InvalidError("encryption context: must map names to values, each a str") from None


def _check_input(data: bytes) -> bytes:
    """Refuses an input from which the engines would derive different secrets: the pure one hashes `len`."""
    if memoryview(data).nbytes != len(data):
        raise EngineError(
            "only the pure engine derives from a buffer whose items are not single bytes: set "
            "QUORATE_ENGINE=pure for secrets that it has derived, and pass bytes(data) for new ones"
        )
    return data


def _frozen(value: Any) -> Any:
    return tuple(map(_frozen, value)) if isinstance(value, list) else value


def _oaep(oaep: Oaep) -> _Oaep:
    return oaep.hash, oaep.mgf1_hash, oaep.label


def _pairs(items: Iterable[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    """Also takes pairs that are lists."""
    return [(data, other_data) for data, other_data in items]


def _report(nodes: _Nodes) -> Report:
    return Report(*(sorted(set(some)) for some in nodes))
