"""The ML-KEM key of this process, its card (`QRKY`), and the inner seal of answers (`QPQA`)."""

from __future__ import annotations

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.mlkem import MLKEM768PrivateKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from .hashing import H32, Identity
from .mlkem import CAPSULE_BYTES
from .wire import Reader, u16

INNER = b"QPQA"
#: The bytes that the inner seal adds to an answer.
INNER_BYTES = 6 + CAPSULE_BYTES + 8 + 4 + 16


class InnerKey:
    """The key to which nodes seal their answers before the ordinary seal. Never printed."""

    def __init__(self, key: MLKEM768PrivateKey):
        self._key = key

    @classmethod
    def generate(cls) -> InnerKey | None:
        """Returns `None` if `cryptography` was built with an OpenSSL that has no ML-KEM."""
        try:
            return cls(MLKEM768PrivateKey.generate())
        except UnsupportedAlgorithm:
            return None

    def card(self, identity: Identity, fingerprint: bytes, reply_key: bytes) -> bytes:
        keys = reply_key + self._key.public_key().public_bytes_raw()
        return b"QRKY" + u16(1) + keys + identity.sign("sig/reply-key.", fingerprint, keys)

    def open(self, data: bytes) -> bytes:
        """Opens a `QPQA`. Raises `CodecError` or `InvalidTag`."""
        r = Reader(data)
        r.kind(INNER.decode())
        capsule, counter = r.take(CAPSULE_BYTES, "capsule"), r.take(8, "counter")
        sealed = r.blob(len(data), "sealed answer")
        r.finish()
        key = H32("kem/session.", self._key.decapsulate(capsule), capsule)
        return ChaCha20Poly1305(key).decrypt(bytes(4) + counter, sealed, None)
