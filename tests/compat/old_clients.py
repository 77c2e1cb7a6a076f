"""Checks that each release's Python client keeps reading its keys while today's servers move the shares.

Usage: python3 tests/compat/old_clients.py BINDIR

It needs the repository's history, and the packages of clients/python/requirements.txt.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import chdir, closing
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
RELEASES = ["c4365b7", "07f6352", "52f0912", "0aeb894", "8e029a8"]
WITH_MANDATES = RELEASES[2:]
WITH_REFRESH_RULE = RELEASES[3:]
NODES = [f"node-{index + 1}" for index in range(5)]
# Seconds for a start or a command, also on a loaded machine.
PATIENCE = 180
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}

# Decrypts every file, in a home with the pins of all earlier steps and in a new one.
READER = """
import pathlib, quorate
for home in "kept", "new":
    with quorate.Client.open(home, timeout=60) as client:
        for file in sorted(pathlib.Path("data").iterdir()):
            print(home, file, flush=True)
            assert client.decrypt(file.read_bytes()) == b"salaries"
"""


def run(*command: str | Path, stdin: bytes = b"", cwd: str = ".") -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(  # noqa: S603
        command,
        input=stdin,
        cwd=cwd,
        env=ENVIRONMENT | {"PYTHONPATH": "clients/python/src"},
        capture_output=True,
        timeout=PATIENCE,
    )


def ok(result: subprocess.CompletedProcess[bytes]) -> bytes:
    if result.returncode:
        output = (result.stdout + result.stderr).decode(errors="replace")
        sys.exit(f"{result.args} exits with {result.returncode}:\n{output}")
    return result.stdout


def eventually(what: str, holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > deadline:
            sys.exit(f"never: {what}")
        time.sleep(1)


class Cluster:
    """Five nodes (3 of 5) and three operators, in the directory `c`."""

    def __init__(self, programs: Path) -> None:
        self.programs = programs
        self.servers: dict[str, subprocess.Popen[bytes]] = {}
        init = "cluster init --local 5 --threshold 3 --operators 3 --coordinators 1 --dir c"
        ok(run(programs / "quorate", *init.split()))

    def start(self, *homes: str) -> None:
        for home in homes:
            program = self.programs / f"quorate-{home.split('-')[0]}"
            self.servers[home] = subprocess.Popen(  # noqa: S603
                [program, "run", "--home", f"c/{home}"], env=ENVIRONMENT, stderr=subprocess.DEVNULL
            )
        eventually("all nodes serve", lambda: b'"serving": 5' in self.run("cluster status").stdout)

    def stop(self, *homes: str) -> None:
        for home in homes:
            with self.servers.pop(home) as server:
                server.kill()

    def close(self) -> None:
        self.stop(*self.servers)

    def run(self, line: str, home: str = "operator-1") -> subprocess.CompletedProcess[bytes]:
        return run(self.programs / "quorate", "--output=json", f"--home=c/{home}", *line.split())

    def ask(self, line: str, home: str = "operator-1") -> Any:
        return json.loads(ok(self.run(line, home)))

    def order(self, line: str) -> None:
        ok(self.run(f"order approve {self.ask(line)['order']} --yes", "operator-2"))

    def set_refresh_rule(self, every: str) -> None:
        Path("rules.toml").write_text(f'[rules]\nrefresh_every = "{every}"\n')
        self.order("apply rules.toml --yes")

    def epoch(self, key: str) -> int:
        return max(int(row["epoch"]) for row in self.ask("share status")["keys"] if row["key"] == key)

    def repairs(self) -> list[str]:
        """Returns the repairs that `doctor` advises."""
        remedies = [finding["mend"].removeprefix("quorate ") for finding in self.ask("doctor")["findings"]]
        return [remedy for remedy in remedies if remedy.startswith("share repair")]


def install(release: str) -> None:
    Path(release, "data").mkdir(parents=True)
    sources = ok(run("git", "-C", ROOT, "archive", release, "clients/python", "proto"))
    ok(run("tar", "-x", stdin=sources, cwd=release))
    ok(run(sys.executable, "clients/python/generate.py", cwd=release))
    for home in "kept", "unused":
        shutil.copytree("c/client", Path(release, home))


def encrypt(key: str, releases: list[str] = RELEASES) -> None:
    for release in releases:
        command = sys.executable, "-m", "quorate", "--home=kept", "--timeout=60", "encrypt", f"--key={key}"
        data = Path(release, "data")
        name = f"{len(list(data.iterdir()))}-{key.replace('/', '-')}"
        (data / name).write_bytes(ok(run(*command, stdin=b"salaries", cwd=release)))


def check(when: str, readers: list[str] = RELEASES) -> None:
    """Fails unless exactly these releases decrypt all of their files."""
    for release in RELEASES:
        shutil.rmtree(Path(release, "new"), ignore_errors=True)
        shutil.copytree(Path(release, "unused"), Path(release, "new"))
        result = run(sys.executable, "-c", READER, cwd=release)
        if (result.returncode == 0) != (release in readers):
            output = (result.stdout + result.stderr).decode()
            sys.exit(f"{when}, the client of {release} exits with {result.returncode}:\n{output}")
    print(f"{when}: {', '.join(readers)} can read", flush=True)


def create_keys(cluster: Cluster) -> None:
    cluster.order("mandate give shop/ --client client --quota 9 --allow-absent 1")
    for purpose in "decrypt", "wrap":
        cluster.order(f"key create {purpose} --purpose {purpose} --client client")
        encrypt(purpose)
    cluster.stop("node-5")
    cluster.order("key create late --client client --allow-absent 1 --yes")
    encrypt("late")
    cluster.order("key rotate decrypt --allow-absent 1 --yes")
    encrypt("decrypt")
    for verb in "create", "rotate":
        cluster.ask(f"key {verb} shop/a", "client")
        encrypt("shop/a", WITH_MANDATES)
    check("after creations without node-5")


def bring_back(cluster: Cluster, node: str) -> None:
    cluster.start(node)
    # Leaves the coordinator time for background work, which must not happen.
    time.sleep(10)
    check(f"after the return of {node}")
    repair = f"share repair {node}"
    eventually("doctor advises the repair", lambda: cluster.repairs() == [repair])
    cluster.order(repair)
    eventually("no share is missing", lambda: not cluster.repairs())
    check(f"after the repair of {node}")


def refresh(cluster: Cluster) -> None:
    cluster.stop("node-4")
    cluster.order("share refresh --all --allow-absent 1 --yes")
    check("after a refresh without node-4")
    bring_back(cluster, "node-4")
    cluster.order("share schedule late --every 10s --times 100")
    first = cluster.epoch("late")
    eventually("the schedule runs", lambda: cluster.epoch("late") > first)
    check("under a refresh schedule")
    cluster.order("share refresh late --end-schedule --yes")


def renew(cluster: Cluster) -> None:
    made = run(cluster.programs / "quorate-node", "renew", "--home", "c/node-3")
    Path("next.card").write_bytes(ok(made))
    code = made.stderr.decode().partition("code: ")[2].split()[0]
    cluster.ask(f"cluster renew node-3 --node-file next.card --code {code} --yes")
    cluster.ask(f"cluster renew node-3 --code {code} --yes", "operator-2")
    eventually("the renewal closes", lambda: cluster.ask("cluster renew")["stage"] == "closed")
    cluster.stop("node-1", "node-2")
    check("with only the renewed and the repaired nodes")
    cluster.start("node-1", "node-2")


def opt_in_and_out(cluster: Cluster) -> None:
    """Shows that the warning about the refresh rule is true, and that its way back works."""
    cluster.set_refresh_rule("30d")
    cluster.stop("node-5")
    cluster.order("key create ruled --client client --allow-absent 1 --yes")
    encrypt("ruled")
    first = cluster.epoch("ruled")
    cluster.start("node-5")
    eventually(
        "the rule supplies the share", lambda: cluster.epoch("ruled") > first and not cluster.repairs()
    )
    check("after a completion under the refresh rule", WITH_REFRESH_RULE)
    eventually("doctor names the client", lambda: b"0.1.2: client (" in cluster.run("doctor").stdout)
    cluster.set_refresh_rule("off")
    cluster.order("share refresh --all")
    check("after the rule's end and an ordered refresh")


def test_released_clients_keep_their_keys(programs: Path) -> None:
    with tempfile.TemporaryDirectory() as directory, chdir(directory), closing(Cluster(programs)) as cluster:
        for release in RELEASES:
            install(release)
        cluster.start("coordinator", *NODES)
        create_keys(cluster)
        bring_back(cluster, "node-5")
        refresh(cluster)
        renew(cluster)
        opt_in_and_out(cluster)


if __name__ == "__main__":
    test_released_clients_keep_their_keys(Path(sys.argv[1]).resolve())
