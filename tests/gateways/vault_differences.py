"""The comparison of the gateway's answers with Vault's, and the differences that the manual lists."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any, NamedTuple

from random_requests import WRONG, Number, Request


class Answer(NamedTuple):
    status: int
    data: dict[str, Any]
    error: str


@dataclasses.dataclass
class Exchange:
    request: Request
    ours: Answer
    theirs: Answer

    def agrees(self) -> bool:
        return self.ours.status == self.theirs.status and self.comparable(self.ours.data) == self.comparable(
            self.theirs.data
        )

    def comparable(self, value: Any, name: str = "") -> Any:
        """Reduces times, random values and the wording of errors to what can be equal."""
        if name == "data" or self.request.path.startswith("plain"):
            return value
        if name == "keys":
            return sorted(value) if isinstance(value, dict) else value
        if isinstance(value, dict):
            return {
                field: self.comparable(item, field)
                for field, item in value.items()
                if not self.is_own_field(field, value)
            }
        if isinstance(value, list):
            return [self.comparable(item) for item in value]
        if name in ("error", "kdf") or name.endswith("_time"):
            return bool(value)
        if name in ("ciphertext", "signature", "hmac"):
            return value.rpartition(":")[0], name == "ciphertext" or len(value)
        # Data keys are random, and no other plaintext has one of their lengths.
        if name == "random_bytes" or (name == "plaintext" and len(value) in (24, 44, 88)):
            return len(value)
        return value

    def is_own_field(self, field: str, parent: dict[str, Any]) -> bool:
        if field == "valid":
            return parent[field] is False and ("error" in parent or "hmac" in parent)
        if field == "supports_derivation":
            return bool(parent["supports_signing"])
        return any(f"`{field}`" in row for row in OWN_FIELDS)

    def listed_rows(self) -> list[str]:
        """Returns the manual's rows that explain the difference, or none if any part is unexplained."""
        results = [answer.data.get("batch_results") for answer in (self.ours, self.theirs)]
        if LISTED[NO_CIPHER](self):
            return [NO_CIPHER]
        if not all(results):
            return [row for row, explains in LISTED.items() if explains(self)][:1]
        items = [self.item(*parts) for parts in zip(self.request.items, *results, strict=True)]
        rows = [item.listed_rows() for item in items if not item.agrees()]
        return [row for [row] in rows] if all(rows) else []

    def item(self, fields: dict[str, Any], *results: dict[str, Any]) -> Exchange:
        shared = {name: value for name, value in self.request.body.items() if name != "batch_input"}
        answers = (Answer(400 if "error" in row else 200, row, row.get("error", "")) for row in results)
        return Exchange(dataclasses.replace(self.request, body=shared | fields), *answers)

    def at(self, *routes: str) -> bool:
        return self.request.path.startswith(routes)

    @property
    def statuses(self) -> tuple[int, int]:
        return self.ours.status, self.theirs.status


def rounded(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: rounded(item) for name, item in value.items()}
    if isinstance(value, list):
        return [rounded(item) for item in value]
    return Number(str(float(value.text))) if isinstance(value, Number) else value


def has_more_nulls(ours: Any, theirs: Any, is_in_array: bool = False) -> bool:
    """Returns whether `theirs` lacks at most some null members of objects in arrays."""
    if isinstance(ours, dict) and isinstance(theirs, dict):
        kept = {name for name, item in ours.items() if name in theirs or item is not None or not is_in_array}
        return kept == set(theirs) and all(
            has_more_nulls(ours[name], theirs[name], is_in_array) for name in kept
        )
    if isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        return all(has_more_nulls(*pair, True) for pair in zip(ours, theirs, strict=True))
    return bool(rounded(ours) == rounded(theirs))


def fails_wholly(answer: Answer) -> bool:
    rows = answer.data.get("batch_results")
    return all("error" in row for row in rows) if rows else answer.status in (400, 500)


# The first cells of the manual's rows about fields that are not compared.
OWN_FIELDS = [
    "`created_by`, `deleted_by`, `last_updated_by`",
    "`soft_deleted`, `convergent_encryption_version`, and `valid` beside a MAC or its error",
    "`supports_derivation` of a signing key",
]
# This row is about the status of a batch whose items agree.
NO_CIPHER = "a batch with `associated_data` for a key that does not encrypt"
# The first cell of each other row, with the differences that it explains.
LISTED: dict[str, Callable[[Exchange], bool]] = {
    NO_CIPHER: lambda e: (
        e.statuses == (400, 200)
        and fails_wholly(e.ours)
        and fails_wholly(e.theirs)
        and all("non-AEAD" in row["error"] for row in e.theirs.data["batch_results"])
    ),
    "a number in version 2": lambda e: (
        e.at("kv/data/")
        and e.statuses == (200, 200)
        and rounded(e.comparable(e.ours.data)) == rounded(e.comparable(e.theirs.data))
    ),
    "a patch with an array whose objects have null members": lambda e: (
        e.at("kv/data/")
        and e.statuses == (200, 200)
        and has_more_nulls(e.comparable(e.ours.data), e.comparable(e.theirs.data))
    ),
    "`subkeys`, `detailed-metadata`, check-and-set of metadata": lambda e: (
        e.at("kv/subkeys/") and e.ours.status == 400
    ),
    "a malformed patch of a missing secret": lambda e: (
        e.request.method == "PATCH"
        and set(e.statuses) == {400, 404}
        and ("cas must be" in e.ours.error or "validation failed" in e.theirs.error)
    ),
    "`custom_metadata` with an empty or null value, or a patch with a whole number or a boolean": lambda e: (
        e.at("kv/metadata/")
        and e.ours.status < 300
        and ("length of value" in e.theirs.error or "cannot unmarshal" in e.theirs.error)
    ),
    "`context`": lambda e: (
        e.at("engine/decrypt/plain", "engine/rewrap/plain")
        and e.statuses == (400, 200)
        and e.request.body.get("context") == WRONG
    ),
    "`associated_data` in `rewrap`": lambda e: (
        e.at("engine/rewrap/")
        and "associated_data" in e.request.body
        and e.statuses == ((400, 200) if e.request.body["associated_data"] == WRONG else (200, 400))
        and "authentication failed" in e.ours.error + e.theirs.error
    ),
    "a batch in which only some items have a `context`, or a `key_version` is text": lambda e: (
        "batch_results" in e.ours.data
        and ("context should be set" in e.theirs.error or "key_version' expected type" in e.theirs.error)
    ),
    "`sign`": lambda e: (
        e.at("engine/sign/")
        and e.request.body.get("key_version", 0) > 0
        and "has a newer version" in e.ours.error
    ),
    "a key version that is missing or retired, or a key of the wrong type": lambda e: (
        e.at("engine/")
        and e.ours.status < 500
        and fails_wholly(e.ours)
        and fails_wholly(e.theirs)
        and ("version" in e.theirs.error or "does not support" in e.ours.error)
    ),
    "`random` with more than 128 KiB": lambda e: (
        e.statuses == (400, 200) and e.request.body.get("bytes") == 999_999
    ),
}
