"""mdBook's preprocessor: turns links that work on a code host into links that work in the book.

A chapter from outside `docs/` moves to `project/`, and a README becomes its folder's index. A link to
any other file outside `docs/`, or to a folder, leads to the repository's address.
"""

import json
import posixpath
import re
import sys
from collections.abc import Container, Iterator
from pathlib import Path
from typing import Any

# Code comes first, so that a link inside it stays as it is.
CODE_OR_LINK = re.compile(r"^ *```.*?^ *```|`[^`\n]*`|\]\(([^)\s#:]+)(#[^)\s]*)?\)", re.M | re.S)


def main() -> None:
    if sys.argv[1:2] == ["supports"]:
        return
    context, book = json.load(sys.stdin)
    root = Path(context["root"])
    repository = context["config"]["output"]["html"]["git-repository-url"]
    sources = {posixpath.normpath(f"docs/{c['path']}"): c for c in chapters(book["items"])}
    for source, chapter in sources.items():
        chapter["path"] = place(source)
        chapter["content"] = relink(chapter["content"], source, sources, root, repository)
    json.dump(book, sys.stdout)


def chapters(items: list[Any]) -> Iterator[dict[str, Any]]:
    for item in items:
        if isinstance(item, dict) and "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def place(source: str) -> str:
    """Returns the path in the book for a path in the repository."""
    if source == "docs/SUMMARY.md":
        return "toc.html"
    path = source.removeprefix("docs/") if source.startswith("docs/") else f"project/{source}"
    return re.sub(r"README\.md$", "index.md", path)


def relink(text: str, source: str, sources: Container[str], root: Path, repository: str) -> str:
    def replace(match: re.Match[str]) -> str:
        if not match[1]:
            return match[0]
        target = posixpath.normpath(posixpath.join(posixpath.dirname(source), match[1]))
        if not (root / target).exists():
            sys.exit(f"{source}: {match[1]} does not exist")
        if target in sources or (target.startswith("docs/") and (root / target).is_file()):
            link = posixpath.relpath(place(target), posixpath.dirname(place(source)) or ".")
        else:
            kind = "tree" if (root / target).is_dir() else "blob"
            link = f"{repository}/{kind}/main/{target}"
        return f"]({link}{match[2] or ''})"

    return CODE_OR_LINK.sub(replace, text)


if __name__ == "__main__":
    main()
