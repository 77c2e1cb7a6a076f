"""The client for asyncio."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from datetime import timedelta
from functools import partial

from ._data_key_cache import MAX_ENTRIES, AsyncDataKeyCache
from ._engine import default_engine, lacks
from ._operations import AsyncMandated, Context, _Operations
from ._session import APPROVAL_LIFE, AskedUse
from ._versions import Version
from ._waiting import InLoop
from .asking import Report
from .certificate import Key
from .client import TIMEOUT, Client, _data_keys, _draw_data_keys, _given, _jwt
from .datakey import DataKey, data_key
from .decrypting import Opened
from .ecdsa import EcdsaSignature
from .errors import CiphertextError
from .oaep import DEFAULT_OAEP, Oaep
from .roster import Cluster
from .rsa import RsaMessage


class AsyncClient(_Operations):
    """The calls of `Client`, to be awaited in any event loop of asyncio. It needs the native engine.

    Cancelling a task ends its call, but nodes may already have logged the use.
    """

    def __init__(self, client: Client):
        """Shares the connections, claims and way of asking for approvals of a blocking client."""
        self._client = client
        super().__init__(replace(client._require_native("asyncio"), waiter=InLoop()))

    @classmethod
    async def open(
        cls,
        home: str | os.PathLike[str],
        *,
        passphrase: bytes | None = None,
        timeout: float = TIMEOUT,
        state: str | os.PathLike[str] | None = None,
        journal: str | os.PathLike[str] | None = None,
        key_cache: float | None = None,
    ) -> AsyncClient:
        if default_engine() != "native":
            raise lacks("asyncio")
        # Opening a sealed identity takes half a second.
        opening = partial(
            Client.open,
            passphrase=passphrase,
            timeout=timeout,
            state=state,
            journal=journal,
            key_cache=key_cache,
        )
        return cls(await asyncio.to_thread(opening, home))

    async def close(self) -> None:
        self._client.close()

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __repr__(self) -> str:
        return f"AsyncClient({self._client!r})"

    @property
    def cluster(self) -> Cluster:
        return self._session.cluster

    def mandated(self) -> AsyncMandated:
        return AsyncMandated(self._session)

    def with_claims(self, claims: Mapping[str, str]) -> AsyncClient:
        return AsyncClient(self._client.with_claims(claims))

    def with_approvals(
        self,
        reason: str,
        *,
        valid_for: timedelta = APPROVAL_LIFE,
        wait_at_most: timedelta | None = None,
        on_asked: Callable[[AskedUse], object] | None = None,
    ) -> AsyncClient:
        """`on_asked` runs in the loop, and may be a coroutine function."""
        return AsyncClient(
            self._client.with_approvals(
                reason, valid_for=valid_for, wait_at_most=wait_at_most, on_asked=on_asked
            )
        )

    async def encrypt(self, key: str | Key, plaintext: bytes, context: Context = None) -> bytes:
        return (await self.encrypt_batch(key, [plaintext], context))[0][0]

    async def wrap(
        self,
        key: str,
        plaintext: bytes,
        context: Context = None,
        *,
        other_data: bytes = b"",
        version: int | None = None,
    ) -> bytes:
        return (await self.wrap_batch(key, [(plaintext, other_data)], context, version=version))[0][0]

    async def unwrap(
        self,
        key: str,
        wrapped: bytes,
        context: Context = None,
        *,
        other_data: bytes = b"",
        version: int | None = None,
    ) -> bytes:
        (opened,), _ = await self.unwrap_batch(key, [(wrapped, other_data)], context, version=version)
        if isinstance(opened, CiphertextError):
            raise opened
        return opened

    async def data_key(self, key: str | Key, context: Context = None) -> DataKey:
        return (await self.data_keys(key, 1, context))[0][0]

    async def data_keys(
        self, key: str | Key, count: int, context: Context = None
    ) -> tuple[list[DataKey], Report]:
        drawn = _draw_data_keys(count)
        wrapped, report = await self.encrypt_batch(key, drawn, context)
        return [DataKey(*both) for both in zip(drawn, wrapped, strict=True)], report

    async def data_key_without_plaintext(self, key: str | Key, context: Context = None) -> bytes:
        return (await self.data_key(key, context)).wrapped

    async def unwrap_data_key(
        self, wrapped: bytes, context: Context = None, *, key: str | None = None
    ) -> bytes:
        return data_key(await self.decrypt(wrapped, context, **_given(key=key)))

    async def unwrap_data_keys(
        self, wrapped: Iterable[bytes], context: Context = None, *, key: str | None = None
    ) -> tuple[Opened, Report]:
        opened, report = await self.decrypt_batch(wrapped, context, **_given(key=key))
        return _data_keys(opened), report

    def data_key_cache(
        self, *, max_age: float, max_uses: int, max_entries: int = MAX_ENTRIES
    ) -> AsyncDataKeyCache:
        return AsyncDataKeyCache(self._session, max_age, max_uses, max_entries)

    async def derive(self, key: str, data: bytes, context: Context = None, *, version: Version) -> bytes:
        return (await self.derive_batch(key, [data], context, version=version))[0][0]

    async def sign(self, key: str, message: bytes, *, version: int | None = None) -> bytes:
        return (await self.sign_batch(key, [message], version=version))[0][0]

    async def verify(self, key: str, message: bytes, signature: bytes, *, version: int | None = None) -> int:
        return await self._find_signer(key, version, lambda one: one.verify_signature(message, signature))

    async def sign_ecdsa(self, key: str, message: bytes, *, version: int | None = None) -> EcdsaSignature:
        return (await self.sign_ecdsa_batch(key, [message], version=version))[0][0]

    async def sign_ecdsa_digest(
        self, key: str, digest: bytes, *, version: int | None = None
    ) -> EcdsaSignature:
        return (await self.sign_ecdsa_batch(key, [digest], digests=True, version=version))[0][0]

    async def verify_ecdsa(
        self, key: str, message: bytes, signature: EcdsaSignature, *, version: int | None = None
    ) -> int:
        return await self._find_signer(key, version, lambda one: one.verify_ecdsa(message, signature))

    async def sign_rsa(self, key: str, message: bytes | RsaMessage, *, version: int | None = None) -> bytes:
        return (await self.sign_rsa_batch(key, [message], version=version))[0][0]

    async def verify_rsa(
        self, key: str, message: bytes | RsaMessage, signature: bytes, *, version: int | None = None
    ) -> int:
        return await self._find_signer(key, version, lambda one: one.verify_rsa(message, signature))

    async def decrypt_oaep(
        self,
        key: str,
        ciphertext: bytes,
        context: Context = None,
        *,
        oaep: Oaep = DEFAULT_OAEP,
        version: int | None = None,
    ) -> bytes:
        return (await self.decrypt_oaep_with_report(key, ciphertext, context, oaep=oaep, version=version))[0]

    async def sign_jwt(
        self, key: str, claims: Mapping[str, object], context: Context = None, *, algorithm: str | None = None
    ) -> str:
        header, payload = _jwt(claims, algorithm)
        return await self.sign_jws(key, payload, context, header=header)
