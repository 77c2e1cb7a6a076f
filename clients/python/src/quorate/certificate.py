"""The certificates of epochs, and keys that were verified from the pinned fingerprint."""

from __future__ import annotations

import copy
import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePublicKey
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from ._guard import Guard
from .curves import CURVES, Curve, commitment_words
from .ecdsa import EcdsaSignature, is_valid
from .edwards import EdwardsPoint, verify_ed25519
from .errors import (
    CertificateError,
    CodecError,
    InvalidError,
    OrderError,
    SignatureError,
    UnknownRosterError,
    WrongPurposeError,
)
from .group import Point
from .hashing import verify
from .jws import ecdsa_jwk, ed25519_jwk, rsa_jwk
from .mandates import is_mandated, verify_creation
from .oaep import DEFAULT_OAEP, Oaep
from .orders import Committee, VerifiedOrder, verify_order
from .roster import Cluster
from .rsa import RsaLayer, RsaMessage, as_message
from .rsa_sharing import RsaSharing
from .seating import Seats
from .sharing import verifying_key
from .wire import (
    MAX_COMMITTEE,
    PURPOSES,
    SUITES,
    Epoch,
    NodeSignature,
    Reader,
    Signed,
    listed,
    prefixed,
    purpose_code,
    read_node_signatures,
    suite_code,
    u8,
    u16,
    u32,
)

_MAX_WORDS = max(commitment_words(suite, MAX_COMMITTEE) for suite in SUITES.values())
#: The most bytes that the public values of a layer take.
_MAX_SHARING = 24 * 1024


@dataclass(frozen=True)
class EpochPublic:
    """The public values of one epoch, which receipts and active signatures cover."""

    fingerprint: bytes
    key: str
    version: int
    suite: str
    purpose: str
    epoch: Epoch
    parent: Epoch | None
    context: bytes
    order: bytes
    committee: Committee
    commitments: tuple[bytes, ...]

    @classmethod
    def read(cls, r: Reader) -> EpochPublic:
        public = cls(
            r.hash32("fingerprint"),
            r.key_name(),
            r.key_version(),
            r.word(SUITES, "suite"),
            r.word(PURPOSES, "purpose"),
            r.epoch(),
            r.option("parent epoch", lambda r: r.epoch()),
            r.hash32("context"),
            r.hash32("order"),
            Committee.read(r),
            tuple(r.many(_MAX_WORDS + _MAX_SHARING // 32, "commitments", lambda r: r.take(32, "commitment"))),
        )
        t, got = public.committee.threshold, len(public.commitments)
        words = commitment_words(public.suite, t)
        if public.committee.layer or public.committee.seating:
            public.layer_sharing()
        elif got != words:
            raise CodecError(f"commitments: expected exactly {words} for threshold {t}, got {got}")
        if public.parent is not None and public.parent.number >= public.epoch.number:
            raise CodecError("parent epoch: must be below the epoch itself")
        return public

    def layer_sharing(self) -> bytes:
        """Returns the public values of a layer, which follow the carrier's commitments."""
        words = b"".join(self.commitments[commitment_words(self.suite, self.committee.threshold) :])
        r = Reader(words)
        sharing = r.blob(_MAX_SHARING, "the layer's commitments")
        if words[r.used :] != bytes(-r.used % 32):
            raise CodecError("the layer's commitments: only zeros may fill the last word")
        return sharing

    def is_same_key(self, other: EpochPublic) -> bool:
        """Whether both epochs have one public key. An RSA key's dealer could use its carrier twice."""
        return self._whole_key() == other._whole_key()

    def _whole_key(self) -> tuple[bytes, RsaLayer | None, bytes | None]:
        # Senders encrypt to the seats' keys, so these belong to the public key.
        seats = None if self.committee.seating is None else self.layer_sharing()
        return self.commitments[0], self.committee.layer, seats

    def body(self) -> bytes:
        parent = u8(0) if self.parent is None else u8(1) + self.parent.to_bytes()
        return (
            self.fingerprint
            + prefixed(self.key.encode())
            + u32(self.version)
            + suite_code(self.suite)
            + purpose_code(self.purpose)
            + self.epoch.to_bytes()
            + parent
            + self.context
            + self.order
            + self.committee.to_bytes()
            + listed(self.commitments)
        )

    def count_valid(self, label: str, signatures: Sequence[NodeSignature]) -> int:
        """Counts the members with valid signatures. The list is strictly ascending, so none repeats."""
        data = b"QEPO" + u16(2) + self.body()
        return sum(
            (identity := self.committee.identity(s.node)) is not None
            and verify(identity, label, self.fingerprint, data + u16(s.node), s.signature)
            for s in signatures
        )


@dataclass(frozen=True)
class KeyRecord:
    """The unverified order and signatures that prove an epoch active."""

    order: Signed
    public: EpochPublic
    receipts: tuple[NodeSignature, ...]
    actives: tuple[NodeSignature, ...]

    @classmethod
    def read(cls, r: Reader) -> KeyRecord:
        return cls(
            Signed.read(r),
            EpochPublic.read(r),
            read_node_signatures(r, "receipts"),
            read_node_signatures(r, "active signatures"),
        )

    @classmethod
    def parse(cls, data: bytes) -> KeyRecord:
        r = Reader(data)
        r.kind("QKEY", 2)
        record = cls.read(r)
        r.finish()
        return record

    def body(self) -> bytes:
        def signatures(some: Sequence[NodeSignature]) -> bytes:
            return listed([s.to_bytes() for s in some])

        return (
            self.order.to_bytes() + self.public.body() + signatures(self.receipts) + signatures(self.actives)
        )

    def verify(self, cluster: Cluster) -> VerifiedOrder:
        """Verifies the epoch's order, that `q` members hold the epoch, and that `q` activated it."""
        try:
            order = (verify_creation if is_mandated(self.order) else verify_order)(cluster, self.order)
        except UnknownRosterError:
            raise
        except (CodecError, OrderError) as error:
            raise CertificateError(f"the order that made the key: {error}") from None
        self._match(order)
        for what, label, signatures in (
            ("receipts", "sig/receipt.", self.receipts),
            ("the epoch active", "sig/active.", self.actives),
        ):
            got = self.public.count_valid(label, signatures)
            if got < order.terms.q:
                raise CertificateError(f"{got} of {order.terms.q} nodes have validly signed {what}")
        return order

    def _match(self, order: VerifiedOrder) -> None:
        """Checks that the epoch matches every field of the order, and the cluster's fingerprint."""
        p, terms = self.public, order.terms
        checks = (
            ("order", p.order == order.hash),
            ("key name or version", p.key == terms.name and terms.allows_version(p.version)),
            ("suite or purpose", (p.suite, p.purpose) == (terms.suite, terms.purpose)),
            ("committee or threshold", p.committee == terms.committee),
            ("epoch number", terms.allows_number(p.epoch.number)),
            ("parent epoch", p.parent is not None or terms.is_birth),
            ("public key", terms.public_key in (None, p.commitments[0])),
        )
        for what, good in checks:
            if not good:
                raise CertificateError(f"the {what} in the certificate is not what the operators ordered")


class Key:
    """A verified version of a key, with the newest epoch that the client knows.

    It is a handle that encrypts and verifies locally, and the client's encrypting calls take it in place of a
    name. It stays at its version after a rotation.

    It refuses both once its client knows that the version is disabled, awaits deletion or is destroyed, which
    the client learns within a day. It also refuses if the cluster has not confirmed the state for three days.
    """

    #: `None` for the records that a client caches, and for keys about which the nodes decide.
    _guard: Guard | None = None
    _allows_retired = False
    #: What the native engine needs to encrypt, if it has looked up a key that decrypts.
    _sender: bytes | None = None

    def __init__(self, cluster: Cluster, birth: KeyRecord, newest: KeyRecord | None):
        order = birth.verify(cluster)
        if birth.public.fingerprint != cluster.fingerprint:
            raise CertificateError("the cluster in the certificate is not what the operators ordered")
        if not order.terms.is_birth or birth.public.parent is not None:
            raise CertificateError("expected a birth certificate, got one that has a parent epoch")
        self.birth, self.newest = birth, newest
        self.imported = order.terms.dealer is not None
        """Whether the key was imported, so that its owner may still have a copy."""
        if newest is not None:
            later = newest.verify(cluster)
            b, n = birth.public, newest.public
            same = (b.fingerprint, b.key, b.version, b.suite, b.purpose)
            if same != (n.fingerprint, n.key, n.version, n.suite, n.purpose) or not b.is_same_key(n):
                raise CertificateError("the newer epoch is of another key")
            if not n.committee.continues(b.committee):
                raise CertificateError("the newer epoch does not keep the seats of the hybrid key")
            # An order that creates versions refreshes only those, since it states no public key.
            if later.terms.is_birth and n.parent is not None and n.order != b.order:
                raise CertificateError("the newer epoch is of a schedule that has not created this version")
            if n.epoch == b.epoch:
                self.newest = None
        # A record that only repeats the birth's epoch name is dropped whole: nothing judges or pins it.
        self.public = (self.newest or birth).public
        # Only the list for the suite's group is filled.
        self.commitments: list[Point] = []
        self.edwards: list[EdwardsPoint] = []
        self.ecdsa_public_key: EllipticCurvePublicKey | None = None
        """The public key, if the suite is one of ECDSA."""
        self._rsa_sharing: RsaSharing | None = None
        self.seats: Seats | None = None
        """The public values of the second secret, if the version is hybrid."""
        try:
            if layer := self.committee.layer:
                seats = len(self.committee.members)
                self._rsa_sharing = RsaSharing.parse(
                    self.public.layer_sharing(), layer, seats, self.threshold
                )
            elif curve := CURVES.get(self.public.suite):
                self.ecdsa_public_key = curve.read_public_key(self.public.commitments, self.threshold)
            elif self.public.suite == "frost-ed25519":
                self.edwards = [EdwardsPoint.decode(c, "commitment") for c in self.public.commitments]
            else:
                words = self.public.commitments[: self.threshold]
                self.commitments = [Point.decode(c, "commitment") for c in words]
            if self.committee.seating is not None:
                seats = len(self.committee.members)
                self.seats = Seats.parse(self.public.layer_sharing(), self.threshold, seats, self.purpose)
        except CodecError as error:
            raise CertificateError(str(error)) from None

    @property
    def name(self) -> str:
        return self.public.key

    @property
    def version(self) -> int:
        return self.public.version

    @property
    def purpose(self) -> str:
        return self.public.purpose

    @property
    def suite(self) -> str:
        """The name that `quorate key show` prints, such as "frost-ed25519" or "rsa-oaep-2048"."""
        if self.is_hybrid:
            return f"hybrid-{self.public.suite}"
        if layer := self.committee.layer:
            return f"rsa-oaep-{layer.bits}" if self.is_rsa_oaep else f"rsa-{layer.bits}"
        return self.public.suite

    @property
    def is_rsa_oaep(self) -> bool:
        """Whether this is an RSA key that decrypts. It serves only `encrypt_oaep` and `decrypt_oaep`."""
        return self.committee.layer is not None and self.purpose == "decrypt"

    @property
    def is_hybrid(self) -> bool:
        """Whether data under this version also needs a secret that outlasts a quantum computer."""
        return self.seats is not None

    @property
    def public_key(self) -> bytes:
        """The 32 bytes that orders and pins contain.

        For ECDSA they are a hash of `ecdsa_public_key`. For RSA they verify nothing: use `rsa_public_key`.
        """
        return self.public.commitments[0]

    @property
    def rsa_public_key(self) -> RSAPublicKey | None:
        """The public key, if this is an RSA key of either purpose."""
        layer = self.committee.layer
        return None if layer is None else layer.public_key

    @property
    def epoch(self) -> Epoch:
        return self.public.epoch

    @property
    def committee(self) -> Committee:
        return self.public.committee

    @property
    def threshold(self) -> int:
        return self.public.committee.threshold

    def verifying_key(self, node: int) -> Point:
        """`Y_i` of a node in this epoch, of a key over ristretto255."""
        return verifying_key(self.commitments, node)

    def encrypt(self, plaintext: bytes, context: Mapping[str, str] | None = None) -> bytes:
        """Encrypts locally, under a key that decrypts. One that wraps needs `Client.encrypt`."""
        from ._local import encrypt  # the ciphers import this module

        self.must_allow("decrypt")
        self._must_take_heads()
        return encrypt(self, plaintext, context)

    def verify(self, message: bytes, signature: bytes) -> None:
        """Is `verify_signature`, under the name of the client's call."""
        self.verify_signature(message, signature)

    def verify_signature(self, message: bytes, signature: bytes) -> None:
        """Verifies an Ed25519 signature strictly and locally. Raises `SignatureError`."""
        self.must_be_ed25519()
        if len(signature) != 64:
            raise SignatureError(f"a signature has 64 bytes, got {len(signature)}")
        if not verify_ed25519(self.public_key, message, signature):
            raise SignatureError(
                f"the signature does not verify for this message under key {self.name} version {self.version}"
            )
        self._must_count()

    def verify_ecdsa(self, message: bytes, signature: EcdsaSignature) -> None:
        """Verifies an ECDSA signature with SHA-256, also one with a high `s`. Raises `SignatureError`."""
        self.verify_ecdsa_digest(hashlib.sha256(message).digest(), signature)

    def verify_ecdsa_digest(self, digest: bytes, signature: EcdsaSignature) -> None:
        """Verifies an ECDSA signature of a digest of 32 bytes. Raises `SignatureError`."""
        _, public = self.must_be_ecdsa()
        if not is_valid(public, digest, signature):
            raise SignatureError(
                f"the signature does not verify for this message under key {self.name} version {self.version}"
            )
        self._must_count()

    def verify_rsa(self, message: bytes | RsaMessage, signature: bytes, *, any_salt: bool = False) -> None:
        """Verifies an RSA signature; of bytes, with PKCS#1 v1.5 and SHA-256. Raises `SignatureError`.

        With `any_salt`, a signature with PSS may have a salt of any length.
        """
        layer, _ = self.must_be_rsa()
        if not layer.is_valid(as_message(message), signature, any_salt=any_salt):
            raise SignatureError(
                "the signature does not verify for this message, hash and padding under key "
                f"{self.name} version {self.version}"
            )
        self._must_count()

    def allowing_retired(self) -> Key:
        """Returns a handle that verifies whatever the key's state, as the check of an archive needs."""
        other = copy.copy(self)
        other._allows_retired = True
        return other

    def sender_key(self) -> Key:
        """Returns the public key alone, for a sender without a way to the cluster. It can be pickled.

        It never expires and follows no state, so it goes on encrypting after the key's deletion.
        """
        self.must_allow("decrypt")
        self._must_be_kept()
        return self._guarded(None)

    def encrypt_oaep(self, plaintext: bytes, *, oaep: Oaep = DEFAULT_OAEP) -> bytes:
        """Encrypts a short message locally, under an RSA key that decrypts."""
        if self.rsa_public_key is None or not self.is_rsa_oaep:
            raise InvalidError(
                f"key {self.name} is to {self.purpose} ({self.suite}), and OAEP needs one from "
                "`quorate key create NAME --suite rsa-oaep-2048`"
            )
        self._must_be_kept()
        return oaep._encrypt(self.rsa_public_key, plaintext)

    def jwk(self) -> dict[str, str]:
        """Returns a signing key as a JSON Web Key, whose `kid` is its thumbprint."""
        self.must_allow("sign")
        if layer := self.committee.layer:
            return rsa_jwk(layer)
        return ecdsa_jwk(*self.must_be_ecdsa()) if self.ecdsa_public_key else ed25519_jwk(self.public_key)

    def must_be_ecdsa(self) -> tuple[Curve, EllipticCurvePublicKey]:
        self.must_allow("sign")
        if self.ecdsa_public_key is None:
            raise self._other_kind()
        return CURVES[self.public.suite], self.ecdsa_public_key

    def must_be_ed25519(self) -> None:
        self.must_allow("sign")
        # The carrier of an RSA key never signs, and its dealer has known its secret.
        if self.suite != "frost-ed25519":
            raise self._other_kind()

    def must_be_rsa(self) -> tuple[RsaLayer, RsaSharing]:
        self.must_allow("sign")
        if self._rsa_sharing is None:
            raise self._other_kind()
        return self._rsa_sharing.key, self._rsa_sharing

    def _other_kind(self) -> InvalidError:
        if self.committee.layer is not None:
            return InvalidError(f"key {self.name} is an RSA key: use `sign_rsa` and `verify_rsa`")
        if self.ecdsa_public_key is not None:
            return InvalidError(f"key {self.name} is an ECDSA key: use `sign_ecdsa` and `verify_ecdsa`")
        return InvalidError(f"key {self.name} is an Ed25519 key: use `sign` and `verify`")

    def must_allow(self, operation: str) -> None:
        if self.purpose != operation:
            raise WrongPurposeError(
                f"refused: key {self.name} is to {self.purpose} and nothing else; it cannot {operation}"
            )

    def must_seal(self) -> None:
        """Refuses a key under which nothing can be encrypted in Quorate's own formats."""
        self._must_take_heads()
        self._must_be_kept()

    def _must_take_heads(self) -> None:
        if self.purpose not in ("decrypt", "wrap"):
            raise WrongPurposeError(
                f"refused: key {self.name} is to {self.purpose} and nothing else; it cannot encrypt or wrap"
            )
        # Nodes never decrypt with the carrier of an RSA key, and its dealer has known its secret.
        if self.is_rsa_oaep:
            raise InvalidError(f"key {self.name} is an RSA-OAEP key: use `encrypt_oaep` and `decrypt_oaep`")

    def _as_target(self, cluster: Cluster) -> tuple[str, int]:
        """Returns name and version for a client of this cluster, whose own knowledge then decides."""
        if self.public.fingerprint != cluster.fingerprint:
            raise InvalidError(f"this handle of key {self.name} is of another cluster")
        self._must_take_heads()
        return self.name, self.version

    def _must_be_kept(self) -> None:
        if self._guard is not None:
            self._guard.check("encrypt")

    def _must_count(self) -> None:
        if self._guard is not None and not self._allows_retired:
            self._guard.check("verify")

    def _guarded(self, guard: Guard | None) -> Key:
        """Returns a copy, since the original is cached."""
        handle = copy.copy(self)
        handle._guard = guard
        return handle

    def __repr__(self) -> str:
        return f"Key({self.name} version {self.version}, epoch {self.epoch})"
