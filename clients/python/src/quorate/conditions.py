"""The detail of a refusal (`QRFD`), which names a grant's unmet condition, a freeze or a missing approval."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import UTC, datetime

from .errors import CodecError
from .hashing import verify
from .transport import printable
from .wire import Reader

#: Bytes of a name or value in an encryption context.
_MAX_TEXT = 1024
_MAX_CLAIM_VALUE = 2048
_WINDOWS = {1: "minute", 2: "day"}
_MAX_FREEZE_TEXT = 8192
#: The last second that `datetime` can show.
_LAST_SECOND = 253_402_300_799
_UNAPPROVED = {
    1: "each use of this key needs approval, for which this client cannot ask: use `quorate` with "
    "--ask-approval",
    2: "the approval has expired, or is unknown to the node",
    3: "the approval is for other items or another committee",
    4: "too few approvers have signed yet",
    5: "an approver has rejected this use",
    6: "the approval is spent on an earlier attempt",
    7: "too few nodes have bound the approval to this request",
}
_APPROVAL_CODES = {4: "approval_pending", 5: "approval_rejected"}


@dataclass(frozen=True, order=True)
class Unmet:
    """A condition of a grant that is not met, a freeze, or a missing approval."""

    #: The time at which the limit resets, in ms since 1970; 0 if the condition is not a limit.
    retry_at: int
    #: A description of the condition for people.
    rule: str
    #: The code of the error, if the condition says more than the refusal's reason.
    error_code: str | None = field(default=None, compare=False, repr=False)

    def __str__(self) -> str:
        return self.rule


def read_unmet(data: bytes, fingerprint: bytes, identity: bytes, node: int, request: bytes) -> Unmet | None:
    """Verifies a node's detail about its refusal. Returns `None` if there is no usable one."""
    r = Reader(data)
    try:
        r.kind("QRFD")
        start = r.used
        named, refused, unmet = r.index(), r.hash32("request"), _condition(r)
        body = data[start : r.used]
        signature = r.take(64, "signature")
        r.finish()
    except CodecError:
        return None
    own = (named, refused) == (node, request)
    return unmet if own and verify(identity, "sig/refusal-detail.", fingerprint, body, signature) else None


def _condition(r: Reader) -> Unmet:
    kind = r.u8("detail of a refusal")
    if kind == 1:
        return Unmet(0, "the grant does not cover this operation", "condition_unmet")
    if kind == 2:
        name = r.text(_MAX_TEXT, "required entry")
        value = r.option("required entry", lambda r: r.text(_MAX_TEXT, "required entry"))
        entry = name if value is None else f"{name}={value}"
        rule = f"the grant asks for the encryption context to have {printable(entry, 2 * _MAX_TEXT)}"
        return Unmet(0, rule, "condition_unmet")
    if kind == 3:
        window, left, retry_at = r.u8("window"), r.u32("items left"), r.u64("retry at")
        if window in _WINDOWS:
            length = _WINDOWS[window]
            used = f"the grant's items for this {length} are used: {left} left"
            return Unmet(retry_at, f"{used} until the next {length} (UTC) begins")
    if kind == 6:
        name = r.text(_MAX_TEXT, "name of a claim")
        values = r.many(32, "values of a claim", lambda r: r.text(_MAX_CLAIM_VALUE, "value of a claim"))
        claim = " or ".join(f"{name}={value}" for value in values) or name
        return Unmet(
            0, f"the grant requires the claim {printable(claim, _MAX_FREEZE_TEXT)}", "condition_unmet"
        )
    if kind == 7:
        started = "the node has just started, after a change of its clock or with too many recent requests"
        return Unmet(0, f"{started} to recall; ask again at {_time(r.u64('time'))}")
    if kind == 32:
        r.u8("canary state")
        return Unmet(0, "the key demands canaries, and the node has no valid one", "canary_required")
    if kind == 40:
        return _freeze(r)
    if kind == 44 and (defect := r.u8("defect of an approval")) in _UNAPPROVED:
        return Unmet(0, _UNAPPROVED[defect], _APPROVAL_CODES.get(defect, "approval_required"))
    raise CodecError("detail of a refusal: it is not known here")


def _freeze(r: Reader) -> Unmet:
    what, by, reason = (printable(r.text(_MAX_FREEZE_TEXT, "freeze"), _MAX_FREEZE_TEXT) for _ in range(3))
    end, until = r.option("end of the freeze", lambda r: r.u64("time")), "it is lifted"
    if end is not None:
        until = _time(end)
    # No time to retry: a quorum may lift the freeze sooner, or make it last.
    return Unmet(0, f"{what} is frozen by {by} until {until}: {reason}", "frozen")


def _time(millis: int) -> str:
    return f"{datetime.fromtimestamp(min(millis // 1000, _LAST_SECOND), UTC):%Y-%m-%d %H:%M:%S} UTC"


def in_the_middle(stated: Iterable[Unmet | None]) -> Unmet | None:
    """Returns the median of the nodes' reports, so that one lying node cannot decide."""
    known = sorted(unmet for unmet in stated if unmet is not None)
    return known[len(known) // 2] if known else None
