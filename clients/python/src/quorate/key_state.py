"""The state of a key, as one order sets it."""

from __future__ import annotations

import re
import unicodedata
from dataclasses import dataclass

from .errors import CodecError, OrderError
from .orders import DAY, MAX_VERSIONS
from .wire import Reader, ascending, listed, optional, string, u8, u32, u64

MAX_DESCRIPTION = 1024
MAX_TAGS = 32
MAX_ALIASES = 16
#: How long a key waits for its deletion at most.
MAX_WAIT = 30 * DAY
#: The tag that lists deleted versions.
DELETION_TAG = "quorate:delete-versions"
_TAG_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._/:-]*")


@dataclass(frozen=True)
class KeyState:
    """The complete state of a key, as one order sets it."""

    name: str
    #: Increases with each order; 0 if operators have ordered no state.
    revision: int = 0
    description: str = ""
    tags: tuple[tuple[str, str], ...] = ()
    #: Other names of the key.
    aliases: tuple[str, ...] = ()
    #: The versions that refuse every use; `None` for every one.
    disabled: tuple[int, ...] | None = ()
    #: When every node destroys its shares of the key, in milliseconds since 1970, by its own clock.
    deletion: int | None = None

    @classmethod
    def read(cls, r: Reader) -> KeyState:
        name, revision = r.key_name(), r.u64("revision")
        description = _plain(r.text(MAX_DESCRIPTION, "description"), "description")
        tags = r.many(MAX_TAGS, "tags", _read_tag)
        ascending(tags, "tags", lambda t: t[0])
        aliases = r.many(MAX_ALIASES, "aliases", Reader.key_name)
        ascending(aliases, "aliases", str)
        disabled, deletion = read_versions(r), r.option("deletion", lambda r: r.u64("deletion"))
        return cls(name, revision, description, tuple(tags), tuple(aliases), disabled, deletion)

    def to_bytes(self) -> bytes:
        return (
            string(self.name)
            + u64(self.revision)
            + string(self.description)
            + listed([string(name) + string(value) for name, value in self.tags])
            + listed([string(alias) for alias in self.aliases])
            + (u8(2) if self.disabled is None else u8(1) + listed([u32(v) for v in self.disabled]))
            + optional(self.deletion, u64)
        )

    def is_within(self, other: KeyState) -> bool:
        """Returns whether every version that `other` disables is disabled here too."""
        if self.disabled is None or other.disabled is None:
            return self.disabled is None
        return set(other.disabled) <= set(self.disabled)

    def check(self, issued_at: int) -> None:
        if self.revision == 0:
            raise OrderError("the order breaks a rule: revisions of a key's state begin at 1")
        if self.name in self.aliases:
            raise OrderError("the order breaks a rule: an alias is another name than the key's own")
        if self.deletion is not None and not issued_at <= self.deletion <= issued_at + MAX_WAIT:
            raise OrderError(
                "the order breaks a rule: a deletion is not before its order, and waits for 30 days at most"
            )

    @property
    def rank(self) -> tuple[int, bool]:
        """Orders states as nodes do: by revision, and then one that keeps the key above a deletion."""
        return self.revision, self.deletion is None

    def public_part(self) -> KeyState:
        """Returns the state with only its revision, its disabled versions and its deletions."""
        tags = tuple(tag for tag in self.tags if tag[0] == DELETION_TAG)
        return KeyState(self.name, self.revision, tags=tags, disabled=self.disabled, deletion=self.deletion)

    def is_retired(self, version: int) -> bool:
        """Returns whether a version is disabled, or the key awaits its deletion."""
        return self.deletion is not None or self.disabled is None or version in self.disabled

    def holds_back(self, newest: int) -> bool:
        """Returns whether the newest version is only published, so that the one before it signs."""
        first = dict(self.tags).get("quorate:publish-ahead", "")
        return first.isascii() and first.isdigit() and 1 < int(first) <= newest

    def waits(self, now: int) -> bool:
        """Returns whether the key has no deletion that is due."""
        return self.deletion is None or now < self.deletion


def _plain(text: str, what: str) -> str:
    if any(unicodedata.category(c) == "Cc" for c in text):
        raise CodecError(f"{what}: has no control characters")
    return text


def _read_tag(r: Reader) -> tuple[str, str]:
    name, value = r.text(64, "a tag's name"), _plain(r.text(256, "a tag's value"), "a tag's value")
    if not _TAG_NAME.fullmatch(name):
        raise CodecError(
            "a tag's name: 1 to 64 letters, digits and . _ - / :, beginning with a letter or digit"
        )
    if not value:
        raise CodecError("a tag's value: 1 to 256 bytes of text")
    return name, value


def read_versions(r: Reader) -> tuple[int, ...] | None:
    kind = r.u8("disabled versions")
    if kind == 2:
        return None
    if kind != 1:
        raise CodecError(f"disabled versions: {kind} is not known here")
    versions = r.many(MAX_VERSIONS, "disabled versions", Reader.key_version)
    ascending(versions, "disabled versions", int)
    return tuple(versions)
