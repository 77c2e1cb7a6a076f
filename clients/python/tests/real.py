"""A real cluster, from the programs in the directory that QUORATE_BIN names."""

from __future__ import annotations

import os
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest

from quorate import NoQuorumError, PartyError, RefusedError

BIN = os.environ.get("QUORATE_BIN")
needs_programs = pytest.mark.skipif(
    not BIN, reason="set QUORATE_BIN to the directory of quorate, quorate-node and quorate-coordinator"
)


class RealCluster:
    """Three of five, on loopback, with a key to decrypt, one to derive, one to sign and one to wrap."""

    def __init__(self, path: Path):
        self.path, self.running, self.operator_home = path, {}, path / "operator-1"
        self.home = path / "client"

    def found(self) -> None:
        self.run("cluster", "init", "--local", "5", "--threshold", "3", "--dir", str(self.path))
        self.start("quorate-coordinator", "coordinator")
        for i in range(1, 6):
            self.start("quorate-node", f"node-{i}")
        for key, *purpose in (
            ("demo", "--purpose", "decrypt"),
            ("ids", "--purpose", "derive"),
            ("release", "--suite", "frost-ed25519"),
            ("vault", "--purpose", "wrap"),
        ):
            command = ("key", "create", key, *purpose, "--client=client")
            self.until(lambda command=command: self.operator(*command))

    def start(self, program: str, home: str) -> None:
        log = (self.path / f"{home}.log").open("ab")
        command = [f"{BIN}/{program}", "run", "--home", str(self.path / home)]
        self.running[home] = subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL)

    def stop(self, *homes: str) -> None:
        for home in homes:
            process = self.running.pop(home)
            process.terminate()
            process.wait(20)

    @staticmethod
    def run(*arguments: str, stdin: bytes = b"") -> bytes:
        out = subprocess.run([f"{BIN}/quorate", *arguments], input=stdin, capture_output=True, timeout=60)
        if out.returncode != 0:
            raise RuntimeError(out.stderr.decode())
        return out.stdout

    def operator(self, *arguments: str) -> bytes:
        return self.run("--home", str(self.operator_home), *arguments)

    def rust(self, *arguments: str, stdin: bytes = b"") -> bytes:
        return self.run("--home", str(self.home), *arguments, stdin=stdin)

    @staticmethod
    def until(work: Any) -> Any:
        """Until nodes have started, or come back."""
        end = time.monotonic() + 60
        while True:
            try:
                return work()
            except (RuntimeError, NoQuorumError, RefusedError, PartyError):
                if time.monotonic() > end:
                    raise
                time.sleep(0.3)
