"""Encryption by a `Key` alone, on the engine that has looked it up."""

from __future__ import annotations

import io
from collections.abc import Mapping

import quorate

from . import sealing, stream
from ._engine import complete, start
from ._session import NativeGuard, failure
from ._waiting import InThread
from .certificate import Key
from .request import encode_context, encode_header


def encrypt(key: Key, plaintext: bytes, context: Mapping[str, str] | None) -> bytes:
    label, data = encode_context(context), memoryview(plaintext)
    if isinstance(key._guard, NativeGuard):
        return key._guard.encrypt(plaintext, label)
    key._must_be_kept()
    if key._sender is None:
        header = encode_header(key.public.fingerprint, key.name, key.version, key.purpose)
        (kem, payload_key), out = sealing.encapsulate(key, label, header), io.BytesIO()
        stream.seal(payload_key, io.BytesIO(data), out)
        return header + kem + out.getvalue()
    start()
    # It only computes, so nothing is gained by suspending a task or a greenlet.
    kind, value = complete(InThread().event(quorate._native.encrypt_to(key._sender, plaintext, label)))
    if kind == "failed":
        raise failure(value)
    return bytes(value)
