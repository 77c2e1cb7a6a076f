"""The package's errors. Each has a one-line message that contains no secret."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .conditions import Unmet


class QuorateError(Exception):
    """The base class of the package's errors."""

    exit_code = 1
    #: If several coordinators fail, the error with the greatest weight is raised.
    weight = 1
    #: Whether another coordinator could do better.
    elsewhere = False

    def __reduce__(self) -> tuple[object, ...]:
        # A pool's workers send errors to their parent, and constructors take other arguments than `args`.
        return _restore, (type(self), self.args), self.__dict__


def _restore(kind: type[QuorateError], args: tuple[object, ...]) -> QuorateError:
    error = kind.__new__(kind)
    error.args = args
    return error


class InvalidError(QuorateError):
    """An argument is invalid."""


class EngineError(QuorateError):
    """The native engine is needed and does not run, or `QUORATE_ENGINE` cannot be obeyed."""


class CodecError(QuorateError):
    """The bytes are not a valid encoding."""


class TruncatedError(CodecError):
    """Bytes that end too early."""


class KindError(CodecError):
    """Bytes of another format."""


class VersionError(CodecError):
    """A version of a format that is not known here."""


class HomeError(QuorateError):
    """The home directory is unusable."""


class RosterError(QuorateError):
    """The roster chain does not verify."""

    exit_code = 5


class OrderError(QuorateError):
    """An order does not verify."""

    exit_code = 5


class UnknownRosterError(OrderError):
    """An order of a roster that is not known here (yet)."""


class CertificateError(QuorateError):
    """A key's certificates do not verify."""

    exit_code = 5


class PartyError(QuorateError):
    """A coordinator was unreachable or refused the call."""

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
        #: Whether the coordinator appears not to have answered.
        self.silent = silent or late
        # A response explains more than silence does.
        self.weight = -1 if self.silent else 0


class IssuerError(PartyError):
    """The workload has no valid statement: its token is missing or refused, or the issuer is away."""

    elsewhere = False


def heaviest(failures: Sequence[QuorateError]) -> QuorateError:
    """Picks the error to raise after all coordinators failed. If none answered, it names them all."""
    silent = [error for error in failures if isinstance(error, PartyError) and error.silent]
    if len(silent) < max(len(failures), 2):
        return max(failures, key=lambda error: error.weight)
    party, each = f"none of {len(silent)} coordinators answers", "; ".join(map(str, silent))
    return PartyError(party, each, late=all(error.late for error in silent), silent=True)


class UnknownKeyError(QuorateError):
    """The cluster reports no such key."""

    elsewhere = True

    def __init__(self, name: str, version: int | None):
        suffix = "" if version is None else f" version {version}"
        super().__init__(f"the cluster has no key {name}{suffix}")
        self.name, self.version = name, version


class VoidVersionError(UnknownKeyError):
    """The newest seal proves a key version void, as it does one that a recovery could not save."""

    def __init__(self, name: str, version: int):
        super().__init__(name, version)
        text = (
            f"the version is lost: key {name} version {version} is not among those that operators kept when "
            "they recovered or sealed the cluster; look the key up again for its newest version"
        )
        self.args = (text,)


class WrongPurposeError(QuorateError):
    """The key is for something else; every node would refuse."""

    exit_code = 3


class RefusedError(QuorateError):
    """So many nodes refused, under their signatures, that a quorum is out of reach."""

    exit_code = 3
    weight = 3
    #: What is wrong with the approval, such as "pending" or "rejected". Only the native engine sets it.
    approval: str | None = None

    def __init__(self, reason: str, nodes: Sequence[str], code: int, *, unmet: Unmet | None = None):
        super().__init__(f"refused: {reason} ({', '.join(nodes)})")
        self.nodes, self.code = tuple(nodes), code
        #: The unmet condition, freeze or missing approval that caused the refusal, with the time to retry.
        self.unmet = unmet
        # A coordinator can cause these refusals by delaying or repeating a request.
        self.elsewhere = code in (5, 6, 7)


class MandateError(QuorateError):
    """A holder's call has failed, by the mandate itself or by the signed word of nodes."""

    exit_code = 3


class NoMandateError(MandateError):
    """This client holds no mandate in force over the name."""

    def __init__(self, name: str):
        super().__init__(
            f"this client holds no mandate in force for {name}: see `quorate mandate list`, or ask "
            "operators for one"
        )
        self.name = name


class KeyExistsError(MandateError):
    """The name is taken: by a key, a deleted key or an alias."""

    def __init__(self, name: str):
        super().__init__(f"the name {name} is taken")
        self.name = name


class QuotaError(MandateError):
    """The mandate's quota is used up."""


class OutsideMandateError(MandateError):
    """The mandate does not allow the change, or operators have decided otherwise about the key."""

    def __init__(self, reason: str):
        super().__init__(f"the mandate does not allow this: {reason}")


class BarredError(MandateError):
    """The client or the key is frozen, or the client is no longer in the holder's group."""


class NoMandatedKeyError(MandateError):
    """No key of this name was made under the mandate, or it was destroyed."""

    def __init__(self, name: str):
        super().__init__(f"the mandate has no key {name}")
        self.name = name


class ContendedError(MandateError):
    """Other orders kept changing the key."""

    exit_code = 1

    def __init__(self, name: str):
        super().__init__(f"other orders keep changing key {name}; try again")
        self.name = name


class UnprovenError(MandateError):
    """The change acts at some nodes, and too few have signed that. The same call continues."""

    exit_code = 4

    def __init__(self, name: str, got: int, needed: int, missing: Sequence[int]):
        super().__init__(
            f"too few nodes confirm the change of key {name}: {got} of {needed}; repeat it when more answer"
        )
        self.name, self.got, self.needed, self.missing = name, got, needed, tuple(missing)


class NoQuorumError(QuorateError):
    """Too few nodes answer."""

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

    exit_code = 5
    weight = 4

    def __init__(self, culprit: str, what: str, *, nodes: Sequence[int] = ()):
        super().__init__(f"verification failed: {culprit} {what}")
        self.culprit, self.nodes = culprit, tuple(nodes)
        self.elsewhere = not nodes


class CiphertextError(QuorateError):
    """The ciphertext is invalid, or does not match its key and context."""

    exit_code = 5


class SignatureError(QuorateError):
    """A signature does not verify for this message under this key."""

    exit_code = 5
