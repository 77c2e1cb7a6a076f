"""Seals: the list of orders and epochs that remain valid when a roster changes its signers.

The list is sorted and cut into pages. Its summary has the first entry and the hash of each page, and the
roster's nonce has the hash of the summary. So the summary and one page prove that an entry is in the list, or
that it is not.
"""

from __future__ import annotations

from bisect import bisect_right
from itertools import pairwise

from .errors import CodecError
from .hashing import H32
from .roster import Cluster, Roster
from .wire import Reader, ascending

#: The first bytes of a nonce that seals.
MARKER = b"QSEL"
#: The most entries on a page, and the most pages.
PAGE, MAX_PAGES = 1024, 8192
#: The number of the part that is the summary. Pages follow from 1.
SUMMARY = 0


def sealing_roster(cluster: Cluster) -> Roster | None:
    """Returns the newest roster that carries a seal, if there is one."""
    return next((r for r in reversed(cluster.rosters) if _seals(cluster, r)), None)


def newest_recovery(cluster: Cluster) -> int:
    """Returns the version of the newest sealed roster that keeps no node of the one before, or 0."""
    versions = (
        after.version
        for before, after in pairwise(cluster.rosters)
        if _seals(cluster, after)
        and {node.identity for node in before.nodes}.isdisjoint(node.identity for node in after.nodes)
    )
    return max(versions, default=0)


def _seals(cluster: Cluster, roster: Roster) -> bool:
    # Rosters without a seal repeat the first one's nonce, which may be marked too.
    return roster.nonce.startswith(MARKER) and roster.nonce != cluster.rosters[0].nonce


class Seal:
    """The verified parts of the seal that a nonce names. Parts are only added, so threads may share it."""

    def __init__(self, nonce: bytes):
        self.nonce = nonce
        #: The first entry and the hash of each page.
        self._summary: list[tuple[bytes, bytes]] | None = None
        self._pages: dict[int, frozenset[bytes]] = {}

    def add(self, part: int, data: bytes) -> None:
        """Adds a part from any source, the summary first. Raises `CodecError` for any other bytes."""
        digest, r = H32("seal/part.", data), Reader(data)
        summary = self._summary or []
        if part == SUMMARY and MARKER + digest[len(MARKER) :] == self.nonce:
            r.kind("QSSM")
            summary = r.many(MAX_PAGES, "pages of a seal", lambda r: (r.hash32(), r.hash32()))
            ascending(summary, "pages of a seal", lambda heading: heading[0])
            r.finish()
            self._summary = summary
        elif 1 <= part <= len(summary) and summary[part - 1][1] == digest:
            r.kind("QSPG")
            entries = r.many(PAGE, "entries of a seal", Reader.hash32)
            ascending(entries, "entries of a seal", bytes)
            r.finish()
            self._pages[part] = frozenset(entries)
        else:
            raise CodecError("a part of a seal: is not the one that was signed")

    @property
    def parts(self) -> int:
        """The number of parts, as far as it is known: 1 until the summary is here."""
        return 1 + len(self._summary or [])

    def has_part(self, part: int) -> bool:
        return self._summary is not None if part == SUMMARY else part in self._pages

    def missing_for(self, entry: bytes) -> int | None:
        """Returns the part that is needed next to look an entry up; `None` if all are here."""
        part = self._page_of(entry) if self.has_part(SUMMARY) else SUMMARY
        return None if self.has_part(part) else part

    def __contains__(self, entry: bytes) -> bool:
        """Returns whether the parts that are here prove an entry."""
        return entry in self._pages.get(self._page_of(entry), ())

    def _page_of(self, entry: bytes) -> int:
        """Returns the only page that could have an entry, or `SUMMARY` if that alone excludes it."""
        return bisect_right(self._summary or [], entry, key=lambda heading: heading[0])
