"""The grants of a key, as one order sets them."""

from __future__ import annotations

from dataclasses import dataclass, replace

from .errors import CodecError, OrderError
from .wire import OPERATIONS, Reader, ascending, listed, operation_code, optional, string, u8, u32, u64

MAX_GRANTS = 256
MAX_ACCESS_BYTES = 56 * 1024
MAX_REQUIRED = 16
MAX_CLAIMS = 16


@dataclass(frozen=True)
class Grantee:
    """A group, or with `client` the client that has this public key."""

    name: str
    client: bytes | None = None

    @classmethod
    def read(cls, r: Reader) -> Grantee:
        is_client = r.word({1: "group", 2: "client"}, "grantee") == "client"
        client = r.public_key("client") if is_client else None
        return cls(r.name(), client)

    def to_bytes(self) -> bytes:
        return (u8(1) if self.client is None else u8(2) + self.client) + string(self.name)

    @property
    def id(self) -> tuple[bytes, str]:
        """Identifies the grantee, and sorts groups before clients. A client's name is only a label."""
        return (b"", self.name) if self.client is None else (self.client, "")


@dataclass(frozen=True)
class Grant:
    """The right to use a key, with its conditions."""

    to: Grantee
    #: The end, in milliseconds since 1970.
    until: int | None = None
    #: The allowed operations, at least one. `None` allows all but `sign-digest`.
    operations: tuple[str, ...] | None = None
    #: Entries that the encryption context must have. The value `None` allows any.
    required: tuple[tuple[str, str | None], ...] = ()
    #: The most items that each node answers. 0 is no limit.
    per_minute: int = 0
    per_day: int = 0
    #: Claims that a request must have, each with at least one allowed value, or `None` for any.
    claims: tuple[tuple[str, tuple[str, ...] | None], ...] = ()

    @classmethod
    def read(cls, r: Reader) -> Grant:
        to, until = Grantee.read(r), r.option("end of a grant", lambda r: r.u64("time"))
        operations = r.many(len(OPERATIONS), "operations", lambda r: r.word(OPERATIONS, "operation"))
        required = r.many(MAX_REQUIRED, "required entries", _read_required)
        per_minute, per_day = r.u32("items in a minute"), r.u32("items in a day")
        claims = r.many(MAX_CLAIMS, "required claims", _read_claim)
        ascending(operations, "operations", operation_code)
        ascending(required, "required entries", _rank)
        ascending(claims, "required claims", lambda claim: claim[0])
        if "sign-commit" in operations:
            raise CodecError("operations: signing is granted as one operation")
        return cls(to, until, tuple(operations) or None, tuple(required), per_minute, per_day, tuple(claims))

    def to_bytes(self) -> bytes:
        """Encodes the grant, whose lists may be in any order."""
        required = sorted(self.required, key=_rank)
        claims = sorted((name, sorted(values or ())) for name, values in self.claims)
        return (
            self.to.to_bytes()
            + optional(self.until, u64)
            + listed(sorted(map(operation_code, self.operations or ())))
            + listed([string(name) + optional(value, string) for name, value in required])
            + u32(self.per_minute)
            + u32(self.per_day)
            + listed([string(name) + listed([string(v) for v in values]) for name, values in claims])
        )

    def is_within(self, other: Grant) -> bool:
        """Returns whether it has every condition of `other`, in the way that nodes compare grants."""
        operations = set(self.operations or ())
        if other.operations:
            has_operations = bool(operations) and operations <= set(other.operations)
        else:
            has_operations = "sign-digest" not in operations
        limits = ((self.per_minute, other.per_minute), (self.per_day, other.per_day))
        return (
            self.to.id == other.to.id
            and has_operations
            and (other.until is None or (self.until is not None and self.until <= other.until))
            and all(limit == 0 or 0 < own <= limit for own, limit in limits)
            and set(other.required) <= set(self.required)
            and set(other.claims) <= set(self.claims)
        )


@dataclass(frozen=True)
class Access:
    """All grants of a key. Revision 0 has those of its birth."""

    name: str
    revision: int
    grants: tuple[Grant, ...]

    @classmethod
    def read(cls, r: Reader) -> Access:
        name, revision, grants = r.key_name(), r.u64("revision"), r.many(MAX_GRANTS, "grants", Grant.read)
        ascending(grants, "grants", lambda grant: grant.to.id)
        return cls(name, revision, tuple(grants))

    def to_bytes(self) -> bytes:
        return string(self.name) + u64(self.revision) + listed([grant.to_bytes() for grant in self.grants])

    def check(self) -> None:
        if self.revision == 0:
            raise OrderError("the order breaks a rule: revisions of a key's grants begin at 1")
        if len(listed([grant.to_bytes() for grant in self.grants])) > MAX_ACCESS_BYTES:
            raise OrderError(f"the order breaks a rule: a key's grants take at most {MAX_ACCESS_BYTES} bytes")

    def without(self, grantee: Grantee) -> Access:
        return replace(self, grants=tuple(grant for grant in self.grants if grant.to.id != grantee.id))

    def with_grant(self, grant: Grant) -> Access:
        grants = sorted((*self.without(grant.to).grants, grant), key=lambda grant: grant.to.id)
        return replace(self, grants=tuple(grants))

    def is_within(self, other: Access) -> bool:
        """Returns whether it allows nothing that `other` does not allow."""
        return all(any(map(grant.is_within, other.grants)) for grant in self.grants)


def _read_required(r: Reader) -> tuple[str, str | None]:
    what = "required entry of the encryption context"
    name = r.text(1024, what)
    if not name:
        raise CodecError(f"{what}: a name must not be empty")
    return name, r.option(what, lambda r: r.text(1024, what))


def _rank(required: tuple[str, str | None]) -> tuple[str, bool, str]:
    name, value = required
    return name, value is not None, value or ""


def _read_claim(r: Reader) -> tuple[str, tuple[str, ...] | None]:
    name = r.text(64, "name of a claim")
    return name, tuple(r.many(32, "values of a claim", lambda r: r.text(2048, "value of a claim"))) or None
