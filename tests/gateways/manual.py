"""People who type the manual's commands at terminals, and read their codes to each other."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from harness import PATIENCE, ROOT, eventually
from nspawn import Machine

# The operator who invites.
HOST = "alice"
# The exit code of an order that waits for its time lock.
WAITING = 8


@dataclass
class Step:
    """A command of the manual, with its prompt and the output that the page shows."""

    party: str
    is_root: bool
    command: str
    shown: list[str] = field(default_factory=list)

    def accepts(self, code: int, output: str) -> bool:
        announced = re.search(r"# exits with (\d)", self.command)
        expected = int(announced[1]) if announced else 0
        # The test's short time lock may be over already.
        if code != expected and (expected, code) != (WAITING, 0):
            return False
        text = " ".join(output.split())
        parts = (part for line in self.shown for part in line.removesuffix("] y").split("…"))
        return all(" ".join(part.split()) in text for part in parts)


def section(page: str, title: str) -> str:
    """Returns the text under a heading, up to the next heading."""
    text = (ROOT / "docs" / f"{page}.md").read_text()
    return re.split(r"\n##+ ", text.split(f"# {title}\n")[1])[0]


def blocks(text: str, language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", text, re.DOTALL)


def steps(text: str) -> list[Step]:
    """Returns the commands in the `console` blocks of a text."""
    found: list[Step] = []
    for line in "".join(blocks(text, "console")).replace("\\\n", "").splitlines():
        if prompt := re.fullmatch(r"([a-z0-9*-]*)([$#]) (.*)", line):
            found.append(Step(prompt[1], prompt[2] == "#", prompt[3]))
        else:
            found[-1].shown.append(line)
    return found


class Terminal:
    """A command that runs on a pseudo-terminal of its machine."""

    def __init__(self, machine: Machine, user: str, step: Step, line: str) -> None:
        self.step = step
        self.output = b""
        self.answered = 0
        command = machine.shell(f"script --quiet --return --command {shlex.quote(line)} /dev/null", user)
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, bufsize=0
        )
        assert self.process.stdout is not None
        os.set_blocking(self.process.stdout.fileno(), False)

    def read(self) -> str:
        """Returns all output so far."""
        assert self.process.stdout is not None
        self.output += self.process.stdout.read() or b""
        return self.output.decode(errors="replace").replace("\r", "")

    def answer(self, line: str, screen: str) -> None:
        assert self.process.stdin is not None
        self.answered = len(screen)
        self.process.stdin.write(f"{line}\n".encode())

    def close(self) -> None:
        with self.process:
            self.process.kill()


class Team:
    """All parties of a cluster. A person is a user of that name on a machine."""

    def __init__(self, machines: Mapping[str, Machine], groups: Mapping[str, Sequence[str]]) -> None:
        self.machines = machines
        # The parties that a prompt such as `node-*` stands for.
        self.groups = groups
        # The output of each party's latest command.
        self.screens: dict[str, str] = {}
        self._terminals: dict[str, Terminal] = {}

    def must(self, person: str, line: str, stdin: str = "") -> str:
        """Runs a command that no page has."""
        return self.machines[person].must(line, person, stdin)

    def follow(self, commands: Iterable[Step], **values: str) -> None:
        """Types commands, with `values` for their variables, and checks exit codes and output."""
        try:
            for step in commands:
                for party in self.groups.get(step.party, [step.party]):
                    self._begin(replace(step, party=party), values)
            self._wait(lambda: not self._terminals)
        finally:
            while self._terminals:
                self._terminals.popitem()[1].close()

    def _begin(self, step: Step, values: Mapping[str, str]) -> None:
        machine, user = self.machines[step.party], "root" if step.is_root else step.party
        line, is_guest = step.command, "$INVITATION" in step.command
        if is_guest:
            pattern = rf"(?m)^{step.party}: \S+ join (\S+)\n"
            self._wait(lambda: step.party not in self._terminals and bool(self._heard(HOST, pattern)))
            line = line.replace("$INVITATION", self._heard(HOST, pattern) or "")
        elif line.startswith("systemctl "):
            # In a recovery, the operators' commands wait for the servers.
            self._wait(lambda: step.party not in self._terminals)
        else:
            self._wait(lambda: not self._terminals)
        for name, value in {"CODE": self._code_of("node-3") or "", **values}.items():
            line = re.sub(rf"\${name}\b", value, line)
        print(f"{user}@{machine.name}: {step.command}")

        if copy := re.fullmatch(r"scp (\S+):(\S+) \.", line):
            self.must(user, f"cat >{os.path.basename(copy[2])}", self.must(copy[1], f"cat {copy[2]}") + "\n")
        elif line == "quorate cluster status" or line.endswith("# after the wait"):
            eventually(lambda: self._check(step, machine.attempt(line, user)))
        else:
            self.screens[step.party] = ""
            self._terminals[step.party] = Terminal(machine, user, step, line)
            # The parties of a meeting wait for each other.
            if not is_guest and not any(" join qinv_" in shown for shown in step.shown):
                self._wait(lambda: step.party not in self._terminals)

    def _check(self, step: Step, result: subprocess.CompletedProcess[bytes]) -> None:
        output = (result.stdout + result.stderr).decode()
        assert step.accepts(result.returncode, output), f"{step}: {result.returncode}\n{output}"

    def _wait(self, is_reached: Callable[[], bool]) -> None:
        deadline = time.monotonic() + PATIENCE
        while not is_reached():
            assert time.monotonic() < deadline, f"nothing goes on\n{self._open_screens()}"
            time.sleep(0.05)
            for party in list(self._terminals):
                self._attend(party)

    def _attend(self, party: str) -> None:
        """Reads a party's screen, and answers its question or checks its result."""
        terminal = self._terminals[party]
        code = terminal.process.poll()
        screen = self.screens[party] = terminal.read()
        if code is not None:
            assert terminal.step.accepts(code, screen), f"{terminal.step}: {code}\n{self._open_screens()}"
            self._terminals.pop(party).close()
        elif (answer := self._answer(party, screen[terminal.answered :])) is not None:
            terminal.answer(answer, screen)

    def _answer(self, party: str, question: str) -> str | None:
        """Returns the answer to the question at the end of a screen, once somebody has read it out."""
        if question.endswith("[y/N] "):
            return "y"
        if question.endswith("press Enter, which clears the screen.\n"):
            return ""
        if not question.endswith(": "):
            return None
        question = question.splitlines()[-1]
        if "Code of cluster " in question:
            return self._heard(HOST, r"code (\S+) of (?:the )?cluster")
        if "The 16 digits of the recovery" in question:
            first = self._heard(HOST, r"recovery (\S+): read it")
            second = self._heard(HOST, r"custodian, and then (\S+)\n")
            return first and second and f"{first} {second}"
        if other := re.search(r"Code of \S+ ([\w-]+)", question):
            return self._code_of(other[1])
        if line := re.search(r"line (\d+): $", question):
            return self._heard(party, rf"\n    {line[1]}  (\S+)\n")
        return None

    def _code_of(self, party: str) -> str | None:
        return self._heard(party, r"code (\S+): read it")

    def _heard(self, party: str, pattern: str) -> str | None:
        found = re.search(pattern, self.screens.get(party, ""))
        return found[1] if found else None

    def _open_screens(self) -> str:
        return "".join(f"--- {party}\n{self.screens[party]}\n" for party in self._terminals)
