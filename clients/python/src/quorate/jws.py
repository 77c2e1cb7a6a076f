"""JSON Web Keys (RFC 7517), and the text that a JSON Web Signature (RFC 7515) signs."""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Mapping

from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePublicKey

from .curves import Curve
from .errors import InvalidError
from .rsa import RsaLayer, RsaMessage

RSA_ALGORITHMS = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512")
#: The end of the year 9999, which some issuers write for "never". In milliseconds it is a day of 1978.
MAX_SECONDS = 253_402_300_799


def ed25519_jwk(public: bytes) -> dict[str, str]:
    return _jwk("EdDSA", crv="Ed25519", kty="OKP", x=base64url(public))


def ecdsa_jwk(curve: Curve, public: EllipticCurvePublicKey) -> dict[str, str]:
    point = public.public_numbers()
    x, y = (base64url(coordinate.to_bytes(32)) for coordinate in (point.x, point.y))
    return _jwk(curve.jws_algorithm, crv=curve.name, kty="EC", x=x, y=y)


def rsa_jwk(key: RsaLayer) -> dict[str, str]:
    e, n = (base64url(number.to_bytes((number.bit_length() + 7) // 8)) for number in (key.e, key.n))
    return _jwk(RSA_ALGORITHMS[0], e=e, kty="RSA", n=n)


def rsa_message(algorithm: str, text: bytes) -> RsaMessage:
    """Returns what one of `RSA_ALGORITHMS` signs (RFC 7518, sections 3.3 and 3.5)."""
    return RsaMessage.of(text, f"sha{algorithm[2:]}", "pss" if algorithm.startswith("PS") else "pkcs1")


def _jwk(algorithm: str, **required: str) -> dict[str, str]:
    # The thumbprint covers only the required members, sorted by name (RFC 7638).
    thumbprint = hashlib.sha256(encode_object(dict(sorted(required.items())), "the key")).digest()
    return {**required, "alg": algorithm, "kid": base64url(thumbprint), "use": "sig"}


def with_algorithm(jwk: Mapping[str, str], algorithm: object) -> dict[str, str]:
    """Returns the key with another of its algorithms. RFC 9864 calls EdDSA on Ed25519 by its curve."""
    names = {"OKP": ("EdDSA", "Ed25519"), "RSA": RSA_ALGORITHMS}.get(jwk["kty"], (jwk["alg"],))
    if algorithm not in names:
        raise InvalidError(f"the header's alg must be {' or '.join(names)} for this key")
    return {**jwk, "alg": str(algorithm)}


def signing_input(jwk: Mapping[str, str], header: Mapping[str, object], payload: bytes) -> str:
    complete = {"alg": jwk["alg"], "kid": jwk["kid"], **header}
    with_algorithm(jwk, complete["alg"])
    # With `b64`, verifiers could take the encoded payload for the payload itself (RFC 7797).
    if "b64" in header:
        raise InvalidError("the payload is always encoded: remove the header b64")
    _check_payload(header, payload)
    return f"{base64url(encode_object(complete, 'the header'))}.{base64url(payload)}"


def check_times(claims: Mapping[str, object]) -> None:
    """Refuses a time that verifiers would skip or misread, so that the token would never expire."""
    for name in ("exp", "nbf", "iat"):
        time = claims.get(name, 0)
        if isinstance(time, bool) or not isinstance(time, int | float):
            raise InvalidError(f"the claim {name} is no number: pass seconds since 1970")
        if time > MAX_SECONDS:
            raise InvalidError(
                f"the claim {name} is too large, probably milliseconds: pass seconds since 1970"
            )


def _check_payload(header: Mapping[str, object], payload: bytes) -> None:
    """Verifiers take a JSON object for claims, unless the header gives it another type than a token's."""
    stated = header.get("typ")
    if isinstance(stated, str) and not stated.lower().endswith("jwt"):
        return
    try:
        claims = json.loads(bytes(memoryview(payload)))
    except (ValueError, RecursionError):
        return
    if isinstance(claims, dict):
        check_times(claims)


def encode_object(members: Mapping[str, object], what: str) -> bytes:
    try:
        return json.dumps({**members}, separators=(",", ":"), allow_nan=False).encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise InvalidError(f"{what} must be a JSON object: {error}") from None


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
