"""The commands of docs/guides/migration.md, as tests run them."""

from __future__ import annotations

import os
import re

from harness import BIN, ROOT, Launcher, Server, run
from transit_client import Transit


class Manual:
    """Runs the commands of a section of the manual, each as the party that its prompt names."""

    def __init__(self, launch: Launcher, heading: str, changes: dict[str, str], port: int) -> None:
        text = (ROOT / "docs/guides/migration.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
        for old, new in {"--client gateway": "--client client", **changes}.items():
            assert old in text
            text = text.replace(old, new)
        self.launch, self.text, self.port = launch, text, port
        self.gateway: Server | None = None

    def follow(self, old_server: Transit | None = None) -> list[str]:
        folder, cluster, outputs = self.launch.path, self.launch.cluster, []
        exports: dict[str, str] = {}
        for party, command in re.findall(r"^ +(\w+)\$ (.*)$", self.text, re.MULTILINE):
            home = cluster.path / "operator-1" if party == "alice" else cluster.home
            env = {"PATH": f"{BIN}:{os.environ['PATH']}", "QUORATE_HOME": str(home)}
            if old_server and party == "vault":
                env |= old_server.env
            elif party == "billing":
                tokens = dict(line.split() for line in (folder / "tokens").read_text().splitlines())
                env |= {"VAULT_ADDR": f"http://127.0.0.1:{self.port}", "VAULT_TOKEN": tokens[party]}
            if command.endswith("&"):
                script = f"cd {folder} && exec {command[:-1]} --timeout-ms=30000"
                self.gateway = self.launch.server("bash", "-c", script, endpoint=self.port, env=env)
            elif command.startswith("export "):
                exports[party] = f"{command}\n"
            else:
                script = exports.get(party, "") + command
                outputs.append(run("bash", "-eo", "pipefail", "-c", script, env=env, cwd=folder).stdout)
        return [output.decode() for output in outputs]
