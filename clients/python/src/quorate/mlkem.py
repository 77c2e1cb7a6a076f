"""Encapsulation of ML-KEM-768 with given coins, by FIPS 203 and with its letters.

`cryptography` draws its own coins, so it serves only for key pairs and decapsulation. Not constant time.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from functools import lru_cache

from .errors import CodecError

KEY_BYTES, CAPSULE_BYTES = 1184, 1088
Q, K, DU, DV = 3329, 3, 10, 4

Polynomial = list[int]

_REVERSED = [int(f"{i:07b}"[::-1], 2) for i in range(128)]
_ZETAS = [pow(17, i, Q) for i in _REVERSED]
_GAMMAS = [pow(17, 2 * i + 1, Q) for i in _REVERSED]


def check_key(ek: bytes) -> bytes:
    """The type check and the modulus check of section 7.2."""
    if len(ek) != KEY_BYTES or max(_decode(ek[:-32], 12)) >= Q:
        raise CodecError("ML-KEM key: fails the check of FIPS 203")
    return ek


def encapsulate(ek: bytes, m: bytes) -> tuple[bytes, bytes]:
    """Algorithm 17, `Encaps_internal`. Returns capsule and secret. `m` must be secret and uniform."""
    g = hashlib.sha3_512(m + hashlib.sha3_256(ek).digest()).digest()
    return _encrypt(ek, m, g[32:]), g[:32]


def _encrypt(ek: bytes, m: bytes, r: bytes) -> bytes:
    """Algorithm 14, `K-PKE.Encrypt`."""
    *columns, t = _expand(ek)
    noise = [_sample_cbd(hashlib.shake_256(r + bytes([n])).digest(128)) for n in range(2 * K + 1)]
    y, e1, e2 = [_ntt(f) for f in noise[:K]], noise[K:-1], noise[-1]
    u = [_add(_inverse_ntt(_dot(column, y)), e) for column, e in zip(columns, e1, strict=True)]
    mu = [bit * (Q + 1) // 2 for bit in _decode(m, 1)]
    v = _add(_add(_inverse_ntt(_dot(t, y)), e2), mu)
    return b"".join(_compress(f, DU) for f in u) + _compress(v, DV)


@lru_cache(maxsize=64)
def _expand(ek: bytes) -> list[list[Polynomial]]:
    """Returns the columns of `Â`, and then `t̂`."""
    rho = check_key(ek)[-32:]
    columns = [[_sample_ntt(rho + bytes([j, i])) for i in range(K)] for j in range(K)]
    return [*columns, [_decode(ek[384 * i : 384 * (i + 1)], 12) for i in range(K)]]


def _decode(data: bytes, d: int) -> list[int]:
    """Algorithm 6, `ByteDecode`, without the reduction."""
    bits = int.from_bytes(data, "little")
    return [bits >> at & (1 << d) - 1 for at in range(0, 8 * len(data), d)]


def _compress(f: Polynomial, d: int) -> bytes:
    """`ByteEncode(Compress(f))`."""
    bits = sum(((x << d) + Q // 2) // Q % (1 << d) << d * i for i, x in enumerate(f))
    return bits.to_bytes(32 * d, "little")


def _sample_ntt(seed: bytes) -> Polynomial:
    """Algorithm 7. `hashlib` cannot continue an output, so a short one is made again."""
    length = 504
    while len(a := [d for d in _decode(hashlib.shake_128(seed).digest(length), 12) if d < Q]) < 256:
        length *= 2
    return a[:256]


def _sample_cbd(data: bytes) -> Polynomial:
    """Algorithm 8 for `η = 2`."""
    return [(b & 3).bit_count() - (b >> 2).bit_count() for b in _decode(data, 4)]


def _ntt(f: Polynomial) -> Polynomial:
    """Algorithm 9."""
    f, zetas = list(f), iter(_ZETAS[1:])
    for length in (128, 64, 32, 16, 8, 4, 2):
        for start in range(0, 256, 2 * length):
            zeta = next(zetas)
            for j in range(start, start + length):
                t = zeta * f[j + length] % Q
                f[j], f[j + length] = (f[j] + t) % Q, (f[j] - t) % Q
    return f


def _inverse_ntt(f: Polynomial) -> Polynomial:
    """Algorithm 10."""
    f, zetas = list(f), reversed(_ZETAS)
    for length in (2, 4, 8, 16, 32, 64, 128):
        for start in range(0, 256, 2 * length):
            zeta = next(zetas)
            for j in range(start, start + length):
                f[j], f[j + length] = (f[j] + f[j + length]) % Q, zeta * (f[j + length] - f[j]) % Q
    return [x * 3303 % Q for x in f]


def _dot(left: Sequence[Polynomial], right: Sequence[Polynomial]) -> Polynomial:
    """The sum of the products of Algorithm 11, unreduced."""
    h = [0] * 256
    for f, g in zip(left, right, strict=True):
        for i, gamma in zip(range(0, 256, 2), _GAMMAS, strict=True):
            h[i] += f[i] * g[i] + f[i + 1] * g[i + 1] * gamma
            h[i + 1] += f[i] * g[i + 1] + f[i + 1] * g[i]
    return h


def _add(f: Polynomial, g: Polynomial) -> Polynomial:
    return [(a + b) % Q for a, b in zip(f, g, strict=True)]
