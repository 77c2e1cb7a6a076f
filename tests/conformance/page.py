"""Renders the table for the manual."""

from __future__ import annotations

from harness import ROOT
from table import COLUMNS, GROUPS, OK, PURPOSES, SITUATIONS, Row, Situation

PAGE = ROOT / "docs/reference/call-behaviour.md"
# The page's own text ends with this line.
MARK = "<!-- Generated from table.toml by `QUORATE_BLESS=1 tests/conformance/run -k manual`. -->\n"

KEYS = {
    **{purpose: f"a `{purpose}` key" for purpose in PURPOSES},
    "alias": "an alias of a `wrap` key",
    "missing": "a name that no key has",
    "plain-wrap": "another key",
    "rotated-sign": "another key",
    "leaving-decrypt": "a `decrypt` key that was seen to await deletion",
    "disabled-sign": "a `sign` key that was seen to be disabled",
}
CALLS = {
    "encrypt": "encrypt under {key}",
    "encrypt_with_handle": "encrypt with a handle of {key}",
    "data_key": "make a data key under {key}",
    "decrypt": "decrypt data of {input}",
    "decrypt_each": "decrypt a page with a record of {input}",
    "reencrypt": "re-encrypt data of {input} under {key}",
    "sign": "sign with {key}",
    "verify": "verify with {key}",
    "verify_with_handle": "verify with a handle of {key}",
    "derive": "derive with {key}",
    "list_keys": "list the keys",
    "inspect": "read a ciphertext's key and version",
}


def render() -> str:
    return "\n".join(map(section, SITUATIONS.values()))


def section(situation: Situation) -> str:
    rows = [
        [describe(row), result(situation, row), retry(row), *map(str, trips(row))] for row in situation.rows
    ]
    return f"## {situation.title}\n\n{situation.text}\n\n" + table(
        ["call", "result", "retry", *COLUMNS], rows
    )


def describe(row: Row) -> str:
    parts = [CALLS[row.call].format(key=row.key and KEYS[row.key], input=row.input and KEYS[row.input])]
    if row.call.startswith("decrypt") and row.key:
        parts.append(f"expecting {KEYS[row.key]}")
    if row.version:
        parts.append(f"naming version {row.version}")
    if row.wrong_context:
        parts.append("with a wrong context")
    return row.described or ", ".join(parts)


def result(situation: Situation, row: Row) -> str:
    text = code(row.result)
    if row.result == OK and any(other.made_by > 1 for other in situation.rows):
        text += f" with version {row.made_by}"
    if row.at_gateway:
        text += f"; through the gateway {code(row.at_gateway)}"
    return text


def code(result: str) -> str:
    return "succeeds" if result == OK else f"`{result}`"


def retry(row: Row) -> str:
    return "–" if row.result == OK else "yes" if row.retry else "no"


def trips(row: Row) -> list[int | str]:
    offered = {group.column for group in GROUPS.values() if row.call not in group.lacks}
    return [count if column in offered else "–" for column, count in enumerate(row.trips)]


def table(head: list[str], rows: list[list[str]]) -> str:
    return "".join(f"| {' | '.join(cells)} |\n" for cells in (head, ["---"] * len(head), *rows))
