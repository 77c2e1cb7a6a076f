"""A cluster with three operators and a backup, which comes back as docs/recover/disaster-recovery.md says."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path
from typing import Any

from harness import BIN, PENDING, Argument, Cluster, eventually, run, write_secret

CUSTODIANS = {"carol": "CH", "dave": "NZ", "erin": "BR"}


class InsuredCluster(Cluster):
    """Five nodes with a threshold of three. Any two operators decide, and any two custodians restore."""

    def __init__(self, path: Path) -> None:
        super().__init__(path, nodes=5, threshold=3, operators=3)
        self.backup = path / "backup"

    def quorate(self, operator: int, *arguments: Argument, code: int = 0) -> Any:
        home = ("--home", self.path / f"operator-{operator}", "--output=json")
        return json.loads(run(BIN / "quorate", *home, *arguments, code=code).stdout)

    def order(self, *command: Argument) -> None:
        self.quorate(2, "order", "approve", self.quorate(1, *command, code=PENDING)["order"], "--yes")

    def start_backups(self) -> None:
        cards = [self.path / f"{name}.card" for name in CUSTODIANS]
        for card, (name, country) in zip(cards, CUSTODIANS.items(), strict=True):
            keygen = ("custodian", "keygen", f"--name={name}", f"--jurisdiction={country}", "--out", card)
            write_secret(card.with_suffix(".page"), run(BIN / "quorate", *keygen).stdout)
        self.order("backup", "start", "--threshold=2", "--custodian", *cards)

    def wipe(self) -> None:
        """Leaves only the operators' homes, the custodians' pages and the fetched backup."""
        self.kill()
        for home in ("client", "coordinator", *(f"node-{index}" for index in self.nodes)):
            shutil.rmtree(self.path / home)

    def recover(self) -> None:
        """Follows "Offers from clean machines" and the common steps, without operator 2 and carol."""
        offers, folder, card = self.path / "offers", self.path / "recovery", self.path / "coordinator.card"
        self.quorate(1, "backup", "verify", self.backup)
        roster = self.quorate(1, "cluster", "show")
        codes = ",".join(self._prepare(node, offers) for node in roster["nodes"])
        home, endpoint = self.path / "coordinator", roster["coordinators"][0]["endpoint"]
        place = ("--name=coordinator-2", f"--endpoint={endpoint}", f"--listen={endpoint}")
        run(BIN / "quorate-coordinator", "init", "--home", home, *place, "--public-out", card)
        sources = (offers, self.backup, "--coordinator-file", card)
        plan = self.quorate(1, "recovery", "plan", *sources, "--out", folder, code=PENDING)
        self.quorate(3, "recovery", "sign", folder, "--node-codes", codes, "--yes", code=PENDING)
        deal = ("deal", folder, "--consent", plan["recovery"])
        for index in self.nodes:
            run(BIN / "quorate-node", "recovery", *deal, "--home", self.path / f"node-{index}")
        for name in ("dave", "erin"):
            run(BIN / "quorate", "custodian", *deal, "--paper", self.path / f"{name}.page")
        shutil.copy(folder / "roster.json", home)
        for server in (*self.nodes.values(), self.coordinator):
            server.start()
        eventually(lambda: self.quorate(1, "recovery", "run", folder))
        for operator, code in ((1, PENDING), (3, 0)):
            self.quorate(operator, "recovery", "confirm", folder, "--yes", code=code)

    def replace_client(self, *keys: str) -> None:
        """Makes `home` that of a new client with grants for these keys, and revokes the lost one."""
        self.home = self.path / "successor"
        roster = ("--roster", self.path / "recovery/roster.json")
        run(BIN / "quorate", "client", "keygen", "--name=successor", "--dir", self.home, *roster)
        self.order("client", "add", self.home / "client.card")
        for key in keys:
            self.order("key", "grant", key, "--client=successor")
        self.order("client", "revoke", "client", "--yes")

    def _prepare(self, node: dict[str, Any], offers: Path) -> str:
        """Makes the home of a node's successor, and returns its code."""
        options = [f"--{name}={node[name]}" for name in ("index", "name", "endpoint", "provider", "location")]
        options += [f"--home-jurisdiction={node['home']}", f"--listen={node['endpoint']}"]
        options += [f"--kek-file={self.path / node['name']}.kek"]
        files = ("--home", self.path / node["name"], "--out", offers / f"{node['name']}.qvol")
        printed = run(BIN / "quorate-node", "recovery", "prepare", *files, *options)
        return str(re.findall(r"code ([0-9a-f]{16})", (printed.stdout + printed.stderr).decode())[0])
