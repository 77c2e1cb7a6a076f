"""The curves of the ECDSA suites, and their commitments in a certificate. OpenSSL checks the points."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from cryptography.hazmat.primitives.asymmetric import ec

from .errors import CodecError
from .hashing import H32

#: Bytes in a compressed point.
_POINT = 33


@dataclass(frozen=True)
class Curve:
    #: The name in hashes and in JSON Web Keys.
    name: str
    jws_algorithm: str
    parameters: ec.EllipticCurve
    order: int

    def read_public_key(self, words: Sequence[bytes], threshold: int) -> ec.EllipticCurvePublicKey:
        """Checks all commitments of an epoch, and returns the first."""
        packed = b"".join(words[1:])
        end = _POINT * threshold
        if any(packed[end:]):
            raise CodecError("commitments: the padding must be zero")
        # Orders and pins contain only this hash, so it is all that ties the point to them.
        if words[0] != H32("curve/point.", self.name.encode(), packed[:_POINT]):
            raise CodecError("commitments: the first word is not the hash of the public key")
        try:
            points = [
                ec.EllipticCurvePublicKey.from_encoded_point(self.parameters, packed[at : at + _POINT])
                for at in range(0, end, _POINT)
            ]
        except ValueError:
            raise CodecError(f"commitment: expected a compressed point of {self.name}") from None
        return points[0]


#: The curves by suite.
CURVES = {
    "ecdsa-p256": Curve(
        "P-256", "ES256", ec.SECP256R1(), 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
    ),
    "ecdsa-secp256k1": Curve(
        "secp256k1",
        "ES256K",
        ec.SECP256K1(),
        0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141,
    ),
}


def commitment_words(suite: str, threshold: int) -> int:
    """Returns the number of 32-byte words that an epoch's commitments take."""
    return 1 + (_POINT * threshold + 31) // 32 if suite in CURVES else threshold
