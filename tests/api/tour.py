"""Holds exit codes, JSON fields and their words to the snapshot in answers.txt.

Usage: python3 tests/api/tour.py BINDIR

With QUORATE_BLESS=1 it writes the snapshot instead. See "Compatibility" in CONTRIBUTING.md.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, chdir
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
SNAPSHOT = HERE / "answers.txt"
NODES = 5
# Seconds for a start or a command, also on a loaded machine.
PATIENCE = 180
TYPES = {dict: "object", list: "array", str: "string", bool: "boolean", int: "number", float: "number"}
# The fields whose values scripts compare with fixed words.
ENUMERATIONS = re.compile(
    r"\.(about|action|change|code|coverage|direction|event|format|kind|operation|outcome|purpose|reach|setting"
    r"|severity|stage|state|suite|suites\[\])$"
)
WORD = re.compile(r"[a-z][a-z0-9_ -]*")


class Tour:
    """Runs commands on a cluster in the current folder, and collects the facts about their answers."""

    def __init__(self, programs: Path) -> None:
        self.programs = programs
        self.answers: dict[str, list[Any]] = {}
        self.errors: dict[str, str] = {}
        self.facts: set[str] = set()

    def start(self, stack: ExitStack) -> None:
        self.step(
            "init", f"- cluster init --local {NODES} --threshold 3 --operators 3 --coordinators 1 --dir c"
        )
        for home in ["coordinator", *(f"node-{index + 1}" for index in range(NODES))]:
            command = [self.programs / f"quorate-{home.split('-')[0]}", "run", "--home", f"c/{home}"]
            server = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)  # noqa: S603
            stack.enter_context(server)
            stack.callback(server.kill)
        deadline = time.monotonic() + PATIENCE
        while f'"serving": {NODES}' not in self.run("operator-1", "cluster status").stdout:
            if time.monotonic() > deadline:
                sys.exit("the cluster does not start")
            time.sleep(0.2)

    def step(self, label: str, line: str) -> None:
        home, arguments = line.split(maxsplit=1)
        if home == ">":
            Path(label).write_text(arguments)
            return
        if home == "both":
            self.step(label, f"operator-1 {arguments}")
            self.step(f"{label}/approve", f"operator-2 order approve {{{label}.order}} --yes")
            return
        result = self.run(home, re.sub(r"\{(.+?)\.(.+?)\}", self.field, arguments))
        self.answers[label], self.errors[label] = list(documents(result.stdout)), result.stderr
        self.facts.add(f"{label} exits {result.returncode}")
        for document in self.answers[label]:
            # Which events one node's log has depends on who has served.
            facts = (fact for fact in shape("$", document) if label != "tail" or " = " not in fact)
            self.facts.update(f"{label} {fact}" for fact in facts)
        for text in result.stderr.splitlines():
            if text.startswith('{"error":'):
                self.facts.update(f"{label} {fact}" for fact in shape("stderr", json.loads(text)))

    def field(self, reference: re.Match[str]) -> str:
        label, name = reference.groups()
        try:
            return str(self.answers[label][0][name])
        except LookupError:
            sys.exit(f"{label} has no field {name}: {self.answers[label]} {self.errors[label]}")

    def run(self, home: str, arguments: str) -> subprocess.CompletedProcess[str]:
        options = ["--output=json"] + ([] if home == "-" else [f"--home=c/{home}"])
        return subprocess.run(  # noqa: S603
            [self.programs / "quorate", *options, *arguments.split()],
            env={name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
        )


def documents(text: str) -> Iterator[Any]:
    """Yields the JSON documents at the start of the text. A page for the printer has none."""
    while (text := text.lstrip()).startswith(("{", "[")):
        document, end = json.JSONDecoder().raw_decode(text)
        text = text[end:]
        yield document


def shape(path: str, value: Any) -> Iterator[str]:
    """Yields each field's path, its type unless it is null, and its value if it is an enumeration."""
    yield path
    if value is not None:
        yield f"{path} {TYPES[type(value)]}"
    if isinstance(value, str) and ENUMERATIONS.search(path) and WORD.fullmatch(value):
        yield f'{path} = "{value}"'
    elif isinstance(value, dict):
        for name, part in value.items():
            yield from shape(f"{path}.{name}", part)
    elif isinstance(value, list):
        for part in value:
            yield from shape(f"{path}[]", part)


def travel(programs: Path) -> Tour:
    tour = Tour(programs)
    with tempfile.TemporaryDirectory() as folder, chdir(folder), ExitStack() as servers:
        tour.start(servers)
        for line in (HERE / "tour.txt").read_text().splitlines():
            if line and not line.startswith("#"):
                tour.step(*line.split(": ", 1))
    return tour


def test_other_word_for_a_case_is_found(snapshot: set[str]) -> None:
    """Plans have both `sets` and `ends`, so only the case tells which word is right."""

    def facts(change: str) -> set[str]:
        return {f"end-rule {fact}" for fact in shape("$", {"changes": [{"change": change}]})}

    if (facts("ends") - facts("sets")) & snapshot != {'end-rule $.changes[].change = "ends"'}:
        sys.exit("the snapshot would not notice another word for the end of a rule")


def main() -> None:
    programs = Path(sys.argv[1]).resolve()
    tour = travel(programs)
    if "QUORATE_BLESS" in os.environ:
        # Some fields depend on timing, so a second cluster must show them too.
        facts = tour.facts & travel(programs).facts
        implied = {fact.rpartition(" ")[0] for fact in facts}
        SNAPSHOT.write_text("".join(f"{fact}\n" for fact in sorted(facts - implied)))
    snapshot = set(SNAPSHOT.read_text().splitlines())
    if gone := sorted(snapshot - tour.facts):
        for fact in gone:
            print("gone:", fact, tour.errors.get(fact.split()[0], "") if " exits " in fact else "")
        sys.exit('scripts would break ("Compatibility" in CONTRIBUTING.md)')
    test_other_word_for_a_case_is_found(snapshot)
    print(f"{len(tour.answers)} commands keep {len(snapshot)} exit codes, fields and words")


if __name__ == "__main__":
    main()
