"""JSON Web Keys (RFC 7517), and the text that a JSON Web Signature (RFC 7515) signs."""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Mapping

from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePublicKey

from .curves import Curve
from .errors import InvalidError


def ed25519_jwk(public: bytes) -> dict[str, str]:
    return _jwk("EdDSA", crv="Ed25519", kty="OKP", x=base64url(public))


def ecdsa_jwk(curve: Curve, public: EllipticCurvePublicKey) -> dict[str, str]:
    point = public.public_numbers()
    x, y = (base64url(coordinate.to_bytes(32)) for coordinate in (point.x, point.y))
    return _jwk(curve.jws_algorithm, crv=curve.name, kty="EC", x=x, y=y)


def _jwk(algorithm: str, **required: str) -> dict[str, str]:
    # The thumbprint covers only the required members, sorted by name (RFC 7638).
    thumbprint = hashlib.sha256(encode_object(dict(sorted(required.items())), "the key")).digest()
    return {**required, "alg": algorithm, "kid": base64url(thumbprint), "use": "sig"}


def signing_input(jwk: Mapping[str, str], header: Mapping[str, object], payload: bytes) -> str:
    complete = {"alg": jwk["alg"], "kid": jwk["kid"], **header}
    if complete["alg"] != jwk["alg"]:
        raise InvalidError(f"the header's alg must be {jwk['alg']} for this key")
    # With `b64`, verifiers could take the encoded payload for the payload itself (RFC 7797).
    if "b64" in header:
        raise InvalidError("the payload is always encoded: remove the header b64")
    return f"{base64url(encode_object(complete, 'the header'))}.{base64url(payload)}"


def encode_object(members: Mapping[str, object], what: str) -> bytes:
    try:
        return json.dumps({**members}, separators=(",", ":"), allow_nan=False).encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise InvalidError(f"{what} must be a JSON object: {error}") from None


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
