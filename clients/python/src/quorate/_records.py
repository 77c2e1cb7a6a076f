"""The calls of `Client` for a page of records, whose items each have their own key and context."""

from __future__ import annotations

from collections.abc import Iterable

from ._engine import complete
from ._operations import Context, Results, ToDecrypt, ToDerive, ToReencrypt, _Operations
from ._session import Session
from .certificate import Key
from .datakey import DataKey
from .errors import QuorateError


class _Records:
    """Each item is decided and logged like the single call, and has its result or its error in its place.

    The requests travel together, so a page of 100 takes one round trip. Keys that are given by name are
    looked up before, all in one more. These calls need the native engine.
    """

    def _require_native(self, feature: str) -> Session:
        raise NotImplementedError

    def _for_records(self) -> _Operations:
        return _Operations(self._require_native("a batch with a context for each item"))

    def encrypt_each(self, items: Iterable[tuple[str | Key, bytes, Context]]) -> Results:
        """Encrypts each `(key, plaintext, context)`. Returns a ciphertext or an error for each, in order."""
        return complete(self._for_records().encrypt_each(items))

    def decrypt_each(self, items: Iterable[ToDecrypt]) -> Results:
        """Decrypts each `(ciphertext, context)`. Returns a plaintext or an error for each, in order.

        A third element is the key that the ciphertext must be under, as for `decrypt`.
        """
        return complete(self._for_records().decrypt_each(items))

    def reencrypt_each(self, items: Iterable[ToReencrypt]) -> Results:
        """Re-encrypts each `(ciphertext, context, key, to_context)`. Returns results or errors, in order.

        A fifth element is the key that the ciphertext must be under, like the `from_key` of `reencrypt`.
        """
        return complete(self._for_records().reencrypt_each(items))

    def data_key_each(self, items: Iterable[tuple[str | Key, Context]]) -> list[DataKey | QuorateError]:
        """Makes a data key for each `(key, context)`. `decrypt_each` opens the stored ones."""
        return complete(self._for_records().data_key_each(items))

    def derive_each(self, items: Iterable[ToDerive]) -> Results:
        """Derives from each `(key, data, context, version)`, as `derive` does."""
        return complete(self._for_records().derive_each(items))
