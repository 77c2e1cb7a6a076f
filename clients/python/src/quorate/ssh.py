"""The signature of an operator's SSH key, which counts together with that of the operator's identity."""

from __future__ import annotations

import functools
import hashlib
import re

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from .hashing import H32, PREFIX, Identity, verify_message
from .wire import Signed

#: The types of keys. A position is the sum of `P256` and `SECURITY_KEY`, where they apply.
TYPES = (
    b"ssh-ed25519",
    b"ecdsa-sha2-nistp256",
    b"sk-ssh-ed25519@openssh.com",
    b"sk-ecdsa-sha2-nistp256@openssh.com",
)
P256, SECURITY_KEY = 1, 2
MAX_APPLICATION = 24
USER_PRESENT = 1


def key_id(name: str) -> bytes | None:
    """The id of the SSH key in which an operator's name ends, if it does."""
    found = re.search(r"\.ssh-([0-9a-f]{32})\Z", name)
    return bytes.fromhex(found[1]) if found else None


def has_signed(ssh_key: bytes, operator: bytes, signed: Signed, label: str, fingerprint: bytes) -> bool:
    """Whether the SSH key with this id has signed the body, and a security key only after a touch."""
    entries = dict(signed.signers)
    signature, rest = (entries.get(slot) for slot in slots(ssh_key, operator))
    if signature is None or rest is None:
        return False
    kind, point, state, length = rest[0], rest[1:34], rest[34:39], rest[39]
    application = rest[40 : 40 + length]
    unused = rest[40 + length :] if kind & SECURITY_KEY else rest[34:]
    if kind >= len(TYPES) or length > MAX_APPLICATION or any(unused):
        return False
    digest = hashlib.sha512(PREFIX + label.encode() + fingerprint + signed.body).digest()
    message = b"SSHSIG" + _strings(b"quorate", b"", b"sha512", digest)
    if kind & SECURITY_KEY:
        if not state[0] & USER_PRESENT:
            return False
        message = hashlib.sha256(application).digest() + state + hashlib.sha256(message).digest()
    fields = (_verify_p256 if kind & P256 else _verify_ed25519)(point, message, signature)
    if fields is None:
        return False
    blob = _strings(TYPES[kind], *fields) + (_strings(application) if kind & SECURITY_KEY else b"")
    return hashlib.sha256(blob).digest()[:16] == ssh_key


@functools.lru_cache(maxsize=256)
def slots(ssh_key: bytes, operator: bytes) -> tuple[bytes, ...]:
    """The keys under which a list of signatures carries the two halves of the SSH signature."""
    seeds = (H32("roster/ssh-slot.", operator, ssh_key, bytes([half])) for half in (0, 1))
    return tuple(Identity(seed).public for seed in seeds)


def _verify_ed25519(point: bytes, message: bytes, signature: bytes) -> tuple[bytes, ...] | None:
    """The key's fields in SSH's encoding, if the signature is valid."""
    return (point[1:],) if point[0] == 0 and verify_message(point[1:], message, signature) else None


def _verify_p256(point: bytes, message: bytes, signature: bytes) -> tuple[bytes, ...] | None:
    """The key's fields in SSH's encoding, if the signature is valid."""
    r, s = int.from_bytes(signature[:32], "big"), int.from_bytes(signature[32:], "big")
    try:
        key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), point)
        key.verify(encode_dss_signature(r, s), message, ec.ECDSA(SHA256()))
    except (InvalidSignature, ValueError):
        return None
    return b"nistp256", key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)


def _strings(*parts: bytes) -> bytes:
    return b"".join(len(part).to_bytes(4, "big") + part for part in parts)
