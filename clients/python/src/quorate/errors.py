"""The package's errors. Each has a one-line message that contains no secret."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Self

from . import _codes

if TYPE_CHECKING:
    from .conditions import Unmet


class QuorateError(Exception):
    """The base class of the package's errors."""

    #: The stable code, such as "unknown_key". It is the same on both engines and in the command's JSON.
    error_code = "failed"
    exit_code = 1
    #: If several coordinators fail, the error with the greatest weight is raised.
    weight = 1
    #: Whether another coordinator could do better.
    elsewhere = False

    @property
    def retryable(self) -> bool:
        """Whether the same call may succeed later, without any change by the caller."""
        return self.error_code in _codes.RETRYABLE

    @property
    def remedy(self) -> tuple[str, ...] | None:
        """The words of an operator's command that helps, if there is one. Capitals are placeholders."""
        return tuple(_codes.REMEDIES.get(self.error_code, "").split()) or None

    def _coded(self, error_code: str) -> Self:
        self.error_code = error_code
        return self

    def __reduce__(self) -> tuple[object, ...]:
        # A pool's workers send errors to their parent, and constructors take other arguments than `args`.
        return _restore, (type(self), self.args), self.__dict__


def _restore(kind: type[QuorateError], args: tuple[object, ...]) -> QuorateError:
    error = kind.__new__(kind)
    error.args = args
    return error


class InvalidError(QuorateError):
    """An argument is invalid."""

    error_code = "invalid_input"


class EngineError(QuorateError):
    """The native engine does not run, or the engine of `QUORATE_ENGINE` lacks a feature."""

    error_code = "setup"


class CodecError(QuorateError):
    """The bytes are not a valid encoding."""

    error_code = "invalid_input"


class TruncatedError(CodecError):
    """Bytes that end too early."""


class KindError(CodecError):
    """Bytes of another format."""


class VersionError(CodecError):
    """A version of a format that is not known here."""


class HomeError(QuorateError):
    """The home directory is unusable."""

    error_code = "setup"


class RosterError(QuorateError):
    """The roster chain does not verify."""

    error_code = "tampering"
    exit_code = 5


class OrderError(QuorateError):
    """An order does not verify."""

    error_code = "rejected"
    exit_code = 5


class UnknownRosterError(OrderError):
    """An order of a roster that is not known here (yet)."""


class CertificateError(QuorateError):
    """A key's certificates do not verify."""

    error_code = "tampering"
    exit_code = 5


class PartyError(QuorateError):
    """A coordinator was unreachable or refused the call."""

    error_code = "unavailable"
    weight = 0
    elsewhere = True

    def __init__(
        self,
        party: str,
        message: str,
        *,
        not_found: bool = False,
        late: bool = False,
        unimplemented: bool = False,
        silent: bool = False,
        denied: bool = False,
    ):
        super().__init__(f"{party}: {message}")
        self.not_found, self.late, self.unimplemented = not_found, late, unimplemented
        self.denied = denied
        self._parts = (party, message)
        flags = {"not_found": not_found, "timeout": late, "incompatible": unimplemented, "denied": denied}
        self.error_code = next((code for code, is_set in flags.items() if is_set), "unavailable")
        #: Whether the coordinator appears not to have answered.
        self.silent = silent or late
        # A response explains more than silence does.
        self.weight = -1 if self.silent else 0


class IssuerError(PartyError):
    """The workload has no valid statement: its token is missing or refused, or the issuer is away."""

    elsewhere = False

    @property
    def remedy(self) -> None:
        """No command of the cluster helps."""


class KeyUnreachableError(PartyError):
    """No node that answered has the key, but those that did not answer may."""

    def __init__(self, party: str, message: str):
        super().__init__(party, message)
        self.error_code = "key_unreachable"


def heaviest(failures: Sequence[QuorateError]) -> QuorateError:
    """Picks the error to raise after all coordinators failed. If none answered, it names them all."""
    silent = [error for error in failures if isinstance(error, PartyError) and error.silent]
    if len(silent) < max(len(failures), 2):
        return max(failures, key=lambda error: error.weight)
    party, each = f"none of {len(silent)} coordinators answers", "; ".join(map(str, silent))
    return PartyError(party, each, late=all(error.late for error in silent), silent=True)


class UnknownKeyError(QuorateError):
    """The cluster reports no such key."""

    error_code = "unknown_key"
    elsewhere = True

    def __init__(self, name: str, version: int | None):
        suffix = "" if version is None else f" version {version}"
        super().__init__(f"the cluster has no key {name}{suffix}")
        self.name, self.version = name, version


class VoidVersionError(UnknownKeyError):
    """The newest seal proves a key version void, as it does one that a recovery could not save."""

    error_code = "version_lost"

    def __init__(self, name: str, version: int):
        super().__init__(name, version)
        text = (
            f"the version is lost: key {name} version {version} is not among those that operators kept when "
            "they recovered or sealed the cluster; look the key up again for its newest version"
        )
        self.args = (text,)


class WrongPurposeError(QuorateError):
    """The key is for something else; every node would refuse."""

    error_code = "wrong_purpose"
    exit_code = 3


class RefusedError(QuorateError):
    """So many nodes refused, under their signatures, that a quorum is out of reach.

    Without `nodes`, the client has refused to encrypt under a version that is disabled or deleted.
    """

    exit_code = 3
    weight = 3
    #: What is wrong with the approval, such as "pending" or "rejected". Only the native engine sets it.
    approval: str | None = None
    #: The name of the key, if the refusal concerns one.
    key: str | None = None
    #: Replaces the usual remedy of the code.
    _remedy: tuple[str, ...] | None = None

    def __init__(self, reason: str, nodes: Sequence[str], code: int, *, unmet: Unmet | None = None):
        super().__init__(f"refused: {reason} ({', '.join(nodes)})" if nodes else f"refused: {reason}")
        self.nodes, self.code = tuple(nodes), code
        #: The unmet condition, freeze or missing approval that caused the refusal, with the time to retry.
        self.unmet = unmet
        # A coordinator can cause these refusals by delaying or repeating a request.
        self.elsewhere = code in (5, 6, 7)
        self.error_code = _codes.OF_REFUSAL.get(code, "denied")
        # The reason alone decides whether a retry can help.
        if unmet is not None and unmet.error_code is not None and not self.retryable:
            self.error_code = unmet.error_code

    @property
    def remedy(self) -> tuple[str, ...] | None:
        """The command that helps, with the key's name."""
        words = self._remedy or super().remedy
        return words and tuple(self.key if self.key and word == "KEY" else word for word in words)


class MandateError(QuorateError):
    """A holder's call has failed, by the mandate itself or by the signed word of nodes."""

    error_code = "denied"
    exit_code = 3


class NoMandateError(MandateError):
    """This client holds no mandate in force over the name."""

    error_code = "no_mandate"

    def __init__(self, name: str):
        super().__init__(
            f"this client holds no mandate in force for {name}: see `quorate mandate list`, or ask "
            "operators for one"
        )
        self.name = name


class KeyExistsError(MandateError):
    """The name is taken: by a key, a deleted key or an alias."""

    error_code = "key_exists"

    def __init__(self, name: str):
        super().__init__(f"the name {name} is taken")
        self.name = name


class QuotaError(MandateError):
    """The mandate's quota is used up."""

    error_code = "quota_exceeded"


class OutsideMandateError(MandateError):
    """The mandate does not allow the change, or operators have decided otherwise about the key."""

    error_code = "outside_mandate"

    def __init__(self, reason: str):
        super().__init__(f"the mandate does not allow this: {reason}")


class BarredError(MandateError):
    """The client or the key is frozen, or the client is no longer in the holder's group."""


class NoMandatedKeyError(MandateError):
    """No key of this name was made under the mandate, or it was destroyed."""

    error_code = "unknown_key"

    def __init__(self, name: str):
        super().__init__(f"the mandate has no key {name}")
        self.name = name


class ContendedError(MandateError):
    """Other orders kept changing the key."""

    error_code = "contended"
    exit_code = 1

    def __init__(self, name: str):
        super().__init__(f"other orders keep changing key {name}; try again")
        self.name = name


class UnprovenError(MandateError):
    """The change acts at some nodes, and too few have signed that. The same call continues."""

    error_code = "no_quorum"
    exit_code = 4

    def __init__(self, name: str, got: int, needed: int, missing: Sequence[int]):
        super().__init__(
            f"too few nodes confirm the change of key {name}: {got} of {needed}; repeat it when more answer"
        )
        self.name, self.got, self.needed, self.missing = name, got, needed, tuple(missing)


class NoQuorumError(QuorateError):
    """Too few nodes answer."""

    error_code = "no_quorum"
    exit_code = 4
    weight = 2
    elsewhere = True

    def __init__(self, got: int, needed: int, missing: Sequence[str]):
        super().__init__(
            f"no quorum: {got} of the {needed} nodes needed answered; missing: {', '.join(missing)}"
        )
        self.got, self.needed, self.missing = got, needed, tuple(missing)


class VerificationError(QuorateError):
    """Data from a coordinator or from nodes does not verify."""

    error_code = "tampering"
    exit_code = 5
    weight = 4

    def __init__(self, culprit: str, what: str, *, nodes: Sequence[int] = ()):
        super().__init__(f"verification failed: {culprit} {what}")
        self.culprit, self.nodes = culprit, tuple(nodes)
        self.elsewhere = not nodes


class CiphertextError(QuorateError):
    """The ciphertext is invalid, or does not match its key and context."""

    error_code = "invalid_ciphertext"
    exit_code = 5


class SignatureError(QuorateError):
    """A signature does not verify for this message under this key."""

    error_code = "invalid_signature"
    exit_code = 5
