"""Reads table.toml, whose first lines describe its fields."""

from __future__ import annotations

import tomllib
from dataclasses import dataclass, field
from pathlib import Path

OK, ENGINE_ERROR = "ok", "EngineError"
PURPOSES = ("decrypt", "wrap", "sign", "derive")
# The keys that no operator changes begin with this, in place of a situation's name.
UNCHANGED = "plain"


@dataclass(frozen=True)
class Group:
    """Clients that the table does not tell apart."""

    title: str
    column: int
    lacks: list[str] = field(default_factory=list)
    raises: list[str] = field(default_factory=list)
    has_cache: bool = False


@dataclass(frozen=True)
class Expected:
    result: str
    retry: bool
    round_trips: int


@dataclass(frozen=True)
class Row:
    call: str
    result: str
    trips: list[int]
    key: str = ""
    input: str = ""
    version: int | None = None
    wrong_context: bool = False
    made_by: int = 1
    retry: bool = False
    described: str = ""
    at_gateway: str = ""

    def expected(self, name: str) -> Expected | None:
        """Returns what a group of clients must do, or None if it has no such call."""
        group = GROUPS[name]
        if self.call in group.lacks:
            return None
        if self.call in group.raises:
            return Expected(ENGINE_ERROR, False, 0)
        result = self.at_gateway if name == "gateway" and self.at_gateway else self.result
        return Expected(result, self.retry, self.trips[group.column])


@dataclass(frozen=True)
class Situation:
    name: str
    title: str
    text: str
    rows: list[Row]
    change: str = ""

    def key(self, name: str) -> str:
        """Returns the whole name of a key that a row names."""
        return f"{self.name if self.change else UNCHANGED}-{name}" if name in PURPOSES else name

    def keys(self) -> set[str]:
        """Returns the situation's own keys."""
        return {self.key(name) for row in self.rows for name in (row.key, row.input) if name in PURPOSES}


_TABLE = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
COLUMNS: list[str] = _TABLE["columns"]
GROUPS = {name: Group(**fields) for name, fields in _TABLE["groups"].items()}
SITUATIONS = {
    name: Situation(name, **{**fields, "rows": [Row(**row) for row in fields["rows"]]})
    for name, fields in _TABLE["situations"].items()
}
