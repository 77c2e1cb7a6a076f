"""Lists mutants, and puts each behind a run-time switch.

A template is the code with its mutant. It asks `{on}` only where the mutant can change a result, so a run
without mutants shows which tests could notice which.
"""

# ruff: noqa: S603

import json
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import tree_sitter_rust
from tree_sitter import Language, Node, Parser

FORCE = {"true": "(({code}) || {on})", "false": "(({code}) && !{on})"}
NEGATE = "(({code}) != {on})"
SWAP = {
    "&&": "(if {left} {{ ({right}) || {on} }} else {{ {on} && ({right}) }})",
    "||": "(if {left} {{ !{on} || ({right}) }} else {{ ({right}) && !{on} }})",
}
SKIP = "match {left} {{ result => if result.iter().len() == 1 || !{on} {{ result?; }} }}"
REFUSES = re.compile(r"\b(Err\(|return None|return false|broken_rule\(|fault\()")
PREDICATES = {"filter": "true", "all": "true", "is_some_and": "true", "is_none_or": "false"}


@dataclass
class Mutant:
    file: str
    node: Node
    change: str
    template: str
    is_added: bool

    @property
    def name(self) -> str:
        """Has no line number, so that it outlasts edits of other code."""
        function = next(node for node in ancestors(self.node) if node.type == "function_item")
        code = "" if self.node.parent == function else " `" + " ".join(text(self.node).split())[:60] + "`"
        file = re.sub("crates/quorate-|src/", "", self.file)
        return f"{file} {text(field(function, 'name'))}:{code} {self.change}"


def mutants(root: Path) -> list[Mutant]:
    """Returns the mutants of cargo-mutants, and removals of the checks in the same files."""
    command = ["cargo", "mutants", "--workspace", "--list", "--json"]
    # Deleted fields are listed whatever `examine_re` says.
    listed = [
        m for m in json.loads(subprocess.check_output(command, cwd=root)) if m["genre"] != "StructField"
    ]
    found: list[Mutant] = []
    for file in sorted({mutant["file"] for mutant in listed}):
        source = (root / file).read_bytes()
        tree = Parser(Language(tree_sitter_rust.language())).parse(source).root_node
        nodes = list(mutable(tree))
        own = [convert(file, tree, source, mutant) for mutant in listed if mutant["file"] == file]
        # No other operator compiles between the parts of a `let` chain.
        own = [mutant for mutant in own if mutant.node.type != "let_chain"]
        own += [Mutant(file, *removal, is_added=True) for node in nodes for removal in removals(node)]
        distinct = {(m.node, m.template): m for m in reversed(own) if m.node in nodes}
        found += reversed(distinct.values())
    return found


def convert(file: str, tree: Node, source: bytes, listed: dict[str, Any]) -> Mutant:
    lines = source.decode().splitlines(keepends=True)
    places = [(place["line"] - 1, place["column"] - 1) for place in map(listed["span"].get, ("start", "end"))]
    start, end = (len("".join([*lines[:line], lines[line][:column]]).encode()) for line, column in places)
    node, new = tree.descendant_for_byte_range(start, end), listed["replacement"]
    assert node and node.parent
    if listed["genre"] == "MatchArmGuard":
        return Mutant(file, node, f"is {new}", FORCE[new], is_added=False)
    if listed["genre"] == "FnValue":
        function = next(node for node in ancestors(node) if node.type == "function_item")
        call = f"(|| -> {text(field(function, 'return_type'))} {{code}})()"
        if "&mut" in text(field(function, "parameters")):
            body = f"if {{on}} {{{{ return {new}; }}}} {{code}}"
        elif new in FORCE:
            body = FORCE[new].replace("{code}", call)
        else:
            body = call + ".or_else(|error| if {on} {{ Ok(()) }} else {{ Err(error) }})"
        return Mutant(file, field(function, "body"), f"returns {new}", "{{ " + body + " }}", is_added=False)
    old = text(node)
    differs = f"(({{left}}) {old} ({{right}})) != (({{left}}) {new} ({{right}}))"
    compared = "(({code}) != (" + differs + " && {on}))"
    template = NEGATE if old in ("!", "==", "!=") else SWAP.get(old, compared)
    return Mutant(file, node.parent, f"has {new or 'nothing'} for {old}", template, is_added=False)


def removals(node: Node) -> Iterator[tuple[Node, str, str]]:
    """Yields what cargo-mutants lacks: a guard, one of its operands, a filter or a `check()?;` is gone."""
    forced: list[tuple[Node, str]] = []
    if node.type == "if_expression":
        condition, then = field(node, "condition"), text(field(node, "consequence"))
        if REFUSES.search(then) and condition.type.startswith("let_"):
            yield condition, "is false", "{code} && !{on}"
        elif REFUSES.search(then):
            forced = [(condition, "false")]
        elif not condition.type.startswith("let_") and ("return" in then or REFUSES.search(text(node))):
            forced = [(condition, "true")]
    elif operator(node) in SWAP:
        operands = (o for o in node.named_children if operator(o) != operator(node) and not o.is_extra)
        value = "true" if operator(node) == "&&" else "false"
        forced = [(operand, value) for operand in operands if operand.type != "let_condition"]
    elif node.type == "call_expression" and (method := field(node, "function")).type == "field_expression":
        name, arguments = text(field(method, "field")), field(node, "arguments").named_children
        if name in ("then", "then_some"):
            forced = [(field(method, "value"), "true")]
        elif name in PREDICATES and arguments[0].type == "closure_expression":
            forced = [(field(arguments[0], "body"), PREDICATES[name])]
    elif node.type == "expression_statement" and node.children[0].type == "try_expression":
        yield node.children[0], "is ignored", SKIP
    yield from ((target, f"is {value}", FORCE[value]) for target, value in forced)


def planted(source: bytes, numbered: list[tuple[int, Mutant]], switch: str) -> str:
    """Returns a file with all its mutants."""

    def render(node: Node) -> str:
        parts, at, named = [], node.start_byte, []
        for child in node.children:
            parts += [source[at : child.start_byte].decode(), render(child)]
            named += parts[-1:] if child.is_named and not child.is_extra else []
            at = child.end_byte
        code = "".join(parts) + source[at : node.end_byte].decode()
        for number, mutant in by_node.get(node, []):
            left, right = (named[0], named[-1]) if named else ("", "")
            code = mutant.template.format(code=code, left=left, right=right, on=f"{switch}({number})")
        return code

    by_node: dict[Node, list[tuple[int, Mutant]]] = {}
    # A template without `{code}` would drop the mutants before it.
    for number, mutant in sorted(numbered, key=lambda entry: "{code}" in entry[1].template):
        by_node.setdefault(mutant.node, []).append((number, mutant))
    return render(list(ancestors(numbered[0][1].node))[-1])


def mutable(node: Node) -> Iterator[Node]:
    """Yields all nodes but those of tests and constants."""
    before = node.prev_named_sibling
    if (before and text(before) == "#[cfg(test)]") or re.match(r"(pub(\(.*?\))? )?const ", text(node)):
        return
    yield node
    for child in node.named_children:
        yield from mutable(child)


def operator(node: Node) -> str | None:
    if node.type == "binary_expression":
        return text(field(node, "operator"))
    return "&&" if node.type == "let_chain" else None


def ancestors(node: Node | None) -> Iterator[Node]:
    while node:
        yield node
        node = node.parent


def field(node: Node, name: str) -> Node:
    child = node.child_by_field_name(name)
    assert child, f"{node.type} has no {name}"
    return child


def text(node: Node) -> str:
    return (node.text or b"").decode()
