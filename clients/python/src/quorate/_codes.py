"""The stable codes of errors, as `docs/reference/errors.md` lists them."""

from __future__ import annotations

RETRYABLE = frozenset(
    ("unavailable", "timeout", "overloaded", "no_quorum", "key_unreachable", "rate_limited", "contended")
)
REMEDIES = {
    "unavailable": "quorate --direct cluster status",
    "timeout": "quorate cluster status",
    "no_quorum": "quorate cluster status",
    "key_unreachable": "quorate cluster status",
    "unknown_key": "quorate key list",
    "disabled": "quorate key enable KEY",
    "pending_deletion": "quorate key cancel-deletion KEY",
    "frozen": "quorate freeze list",
    "canary_required": "quorate canary list",
    "unknown_client": "quorate client list",
    "not_granted": "quorate key grant KEY --client NAME",
    "grant_expired": "quorate key grant KEY --client NAME",
    "condition_unmet": "quorate key access KEY",
    "approval_required": "quorate key show KEY",
    "approval_pending": "quorate order approve ID",
    "no_mandate": "quorate mandate list",
    "outside_mandate": "quorate mandate list",
    "quota_exceeded": "quorate mandate list",
    "waiting": "quorate order waiting",
    "clock": "timedatectl set-ntp true",
}
#: The codes of the reasons that nodes sign.
OF_REFUSAL = {
    1: "unknown_key",
    2: "not_granted",
    3: "grant_expired",
    4: "unknown_client",
    5: "clock",
    6: "timeout",
    7: "unavailable",
    8: "wrong_purpose",
    9: "invalid_input",
    10: "tampering",
    11: "unavailable",
    12: "rate_limited",
    13: "unavailable",
    14: "unavailable",
    15: "disabled",
    16: "pending_deletion",
    17: "destroyed",
    18: "older_version",
}
#: The codes of gRPC's statuses. Any other status is an outage.
OF_STATUS = {
    1: "timeout",
    3: "invalid_input",
    4: "timeout",
    5: "not_found",
    6: "rejected",
    7: "denied",
    8: "overloaded",
    9: "rejected",
    11: "invalid_input",
    12: "incompatible",
    16: "unauthenticated",
}
#: The codes of the reasons that refine a status.
OF_REASON = {(5, "unknown_key"), (5, "key_unreachable"), (7, "unknown_client"), (7, "not_granted")}


def of_failed_call(status: int, reason: str | None) -> str:
    """Returns the code for a gRPC status and the reason that comes with it."""
    if reason is not None and (status, reason) in OF_REASON:
        return reason
    return OF_STATUS.get(status, "unavailable")
