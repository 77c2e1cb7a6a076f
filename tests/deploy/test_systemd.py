"""The Debian packages and their units under a real systemd, by the commands of the manual.

The tests share one cluster, and each leaves it serving. Every server has a container of its own, and so has
the application. The operators and custodians are users of one more.
"""

from __future__ import annotations

import base64
import json
import re
import shlex
import shutil
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from harness import BIN, COMPILE_PATIENCE, ROOT, eventually, run
from manual import Step, Team, blocks, section, steps
from nspawn import PACKAGES, Machine, booted, require_containers

pytestmark = pytest.mark.large

NODE, COORDINATOR, GATEWAY, KMS2 = "quorate-node", "quorate-coordinator", "quorate-gateway", "quorate-kms2"
NODES = ["node-1", "node-2", "node-3"]
SERVERS = dict.fromkeys(NODES, NODE) | {"coordinator-1": COORDINATOR}
PEOPLE = ["alice", "bob", "carol", "alice-seed", "bob-seed", "carol-seed"]
GROUPS = {"node-*": NODES, "kept-*": NODES, "coordinator-*": ["coordinator-1"], "other-*": ["alice", "shop"]}
DEPLOYMENT, ROTATION = "operate/deployment", "operate/identity-rotation"
INVOICE = "invoice 42: 1,200 EUR"
KEK = "/etc/quorate/kek"


@pytest.fixture(scope="module")
def packages() -> Iterator[Path]:
    """The packages. The folder `next` has the same files under a higher version."""
    require_containers()
    with tempfile.TemporaryDirectory(prefix="quorate-") as name:
        folder = Path(name, "packages")
        env = {"DPKG_DEB_COMPRESSOR_TYPE": "none"}
        run(ROOT / "deploy/debian/build.sh", BIN, folder, env=env, timeout=COMPILE_PATIENCE)
        (folder / "next").mkdir()
        for package in folder.glob("quorate-*.deb"):
            tree = Path(name, "tree")
            run("dpkg-deb", "--raw-extract", package, tree)
            run("sed", "-i", "/^Version:/s/$/+next/", tree / "DEBIAN/control")
            run("dpkg-deb", "--build", tree, folder / "next", env=env)
            shutil.rmtree(tree)
        yield folder


@pytest.fixture(scope="module")
def founded(packages: Path) -> Iterator[Team]:
    with booted([*SERVERS, "office", "shop"], "example.org", packages) as machines:
        team = Team(machines | dict.fromkeys(PEOPLE, machines["office"]), GROUPS)
        for person in (*PEOPLE, "shop"):
            team.machines[person].must(f"useradd --create-home --shell /bin/bash {person}")
        commands = steps(section(DEPLOYMENT, "1. Install"))
        team.follow(replace(step, command=f"cd {PACKAGES} && {step.command}") for step in commands)
        for name, unit in SERVERS.items():
            assert state(machines[name], unit) == ("disabled", "inactive")
        bootstrap(team)
        create_first_key(team)
        team.follow(steps(section(DEPLOYMENT, "6. Encrypt and decrypt")))
        yield team


@pytest.fixture
def team(founded: Team) -> Iterator[Team]:
    yield founded
    for name in (*SERVERS, "shop"):
        # pytest shows this output only if the test has failed.
        print(founded.machines[name].attempt("journalctl --lines=20 --unit='quorate-*'").stdout.decode())
    assert_serves(founded)


def bootstrap(team: Team) -> None:
    page = "operate/small-team"
    team.must("alice", "cat >founding.toml", blocks(section(page, "Describe the cluster"), "toml")[0])
    before, after = split(steps(section(page, "Bootstrap the cluster")), "quorate apply")
    team.follow(before)
    await_nodes(team)
    for operator in ("alice", "bob"):
        # Nodes count a time lock by their running time, so no clock can skip it.
        team.must(operator, """grep '"48h"' cluster.toml && sed -i 's/"48h"/"2s"/' cluster.toml""")
    team.follow(after)


def create_first_key(team: Team) -> None:
    text = section(DEPLOYMENT, "5. Create the first key")
    before, after = split(steps(text), "quorate apply")
    team.follow(before, FINGERPRINT=fingerprint(team), EDITOR="test -w")
    tables = blocks(text, "toml")[0].replace("KEY", find(r"shop=(\S+)", team.screens["shop"]))
    team.must("alice", r"sed -i '/^\[clients\]/d' cluster.toml && cat >>cluster.toml", f"\n{tables}")
    team.follow(after)


def test_units_confine_the_servers(team: Team) -> None:
    for name, unit in SERVERS.items():
        assert_confined(team.machines[name], unit)


def test_keys_work_with_a_node_offline(team: Team) -> None:
    before, after = split(steps(section(DEPLOYMENT, "7. Test a node failure")), "systemctl start")
    team.follow(before)
    assert team.machines["node-3"].show(NODE, "Result") == "success"
    team.follow(after)


def test_servers_return_after_a_restart_a_reboot_and_a_power_cut(team: Team) -> None:
    for name, unit in SERVERS.items():
        team.machines[name].must(f"systemctl restart {unit}")
        assert_serves(team)
    for name in SERVERS:
        team.machines[name].reboot()
        assert_serves(team)
    for name in SERVERS:
        team.machines[name].cut_power()
    for name in SERVERS:
        team.machines[name].boot()


@pytest.mark.parametrize("name", ["node-2", "coordinator-1"])
def test_unit_restarts_after_a_crash_but_not_after_a_wrong_setting(team: Team, name: str) -> None:
    machine, unit = team.machines[name], SERVERS[name]
    assert_survives_crash(machine, unit)
    assert_serves(team)
    settings = f"/var/lib/{unit}/{unit.removeprefix('quorate-')}.toml"
    assert_wrong_setting_is_final(machine, unit, settings)


def test_upgrade_restarts_only_a_running_server(team: Team) -> None:
    stopped = team.machines["node-1"]
    stopped.must(f"systemctl stop {NODE}")
    upgrade(stopped, NODE)
    assert state(stopped, NODE) == ("enabled", "inactive")
    stopped.must(f"systemctl start {NODE}")
    for name in ("node-2", "node-3", "coordinator-1"):
        assert_serves(team)
        assert_upgrade_restarts(team.machines[name], SERVERS[name])


def test_identity_rotation_needs_no_restart(team: Team) -> None:
    machine = team.machines["node-3"]
    invocation, before = machine.show(NODE, "InvocationID"), identities(team)
    team.follow(rotation())
    assert [old != new for old, new in zip(before, identities(team), strict=True)] == [False, False, True]
    assert machine.show(NODE, "InvocationID") == invocation
    machine.reboot()
    assert_has_share(team, "node-3")


def test_key_encryption_key_may_belong_to_root(team: Team) -> None:
    machine = team.machines["node-3"]
    machine.must(f"chown root: {KEK} && chmod 600 {KEK}")
    try:
        assert machine.attempt(f"sudo -u {NODE} cat {KEK}").returncode == 1
        machine.reboot()
        assert_serves(team)
        prefix = find(r"`(systemd-run [^`]+)`", (ROOT / "docs/operate/hardening.md").read_text())
        team.follow(replace(s, command=s.command.replace(f"sudo -u {NODE}", prefix)) for s in rotation())
        assert_has_share(team, "node-3")
        team.follow(steps(section(ROTATION, "Where the administrator's commands run"))[:1])
    finally:
        machine.must(f"chown {NODE}: {KEK}")


def test_recovery_from_disks(team: Team) -> None:
    before = identities(team)
    # The page says to leave out the backup and the custodians if the disks are there.
    commands = steps(section("recover/disaster-recovery", "Run the recovery"))
    commands = [step for step in commands if step.party not in ("dave", "erin")]
    commands[0].command = commands[0].command.split(" backup ")[0]
    team.follow(split(commands, "quorate apply")[0])
    assert not set(before) & set(identities(team))
    assert_serves(team)
    team.machines["node-1"].reboot()
    assert_has_share(team, "node-1")


def test_offline_recovery_from_disks(team: Team) -> None:
    page, before, codes = "recover/offline-recovery", identities(team), []
    desk = team.machines["alice"].root / "home"
    homes = {name: team.machines[name].root / "root" for name in NODES}

    def on_node(name: str, title: str, **values: str) -> None:
        commands = [step for step in steps(section(page, title)) if step.party == "node-3"]
        team.follow((Step(name, True, s.command.replace("node-3", name)) for s in commands), **values)

    team.must("alice", "rm -rf recovery")
    for name, home in homes.items():
        on_node(name, "Offers from old disks")
        codes.append(find(r"(?m)^code ([0-9a-f]{16})", team.screens[name]))
        carry(home / "offers", desk / "alice")
    plan, sign = steps(section(page, "1. Plan and sign"))
    team.follow([unfinished(plan)])
    carry(desk / "alice/recovery", desk / "bob")
    team.follow([unfinished(sign)], CODES=",".join(codes))
    consent = find(r"(?m)^recovery ([0-9a-f]{16})", team.screens["bob"])
    for name, home in homes.items():
        carry(desk / "bob/recovery", home)
        on_node(name, "2. Deal the shares", RECOVERY=consent)
        carry(home / "recovery", desk / "alice")
        on_node(name, "3. Start the new nodes")
    team.follow(steps(section(page, "4. Deliver the shares")))
    first, second = steps(section(page, "5. Confirm access"))
    team.follow([unfinished(first)])
    carry(desk / "alice/recovery", desk / "bob")
    team.follow([second])
    assert not set(before) & set(identities(team))
    team.machines["node-1"].reboot()
    assert_has_share(team, "node-1")


def test_gateway_unit(team: Team) -> None:
    shop = team.machines["shop"]
    # In this order, /etc/quorate is closed to other users at first.
    add_client(team, "gateway", "/etc/quorate/client", "invoices")
    install(shop, GATEWAY)
    settings, text = "/etc/quorate/gateway.toml", section("gateways/README", "Configuration")
    shop.must(f"cat >{settings}", stdin=blocks(text, "toml")[0])
    shop.must(find(r"`(chown [^`]+)`", text))
    shop.must(find(r"`(systemctl [^`]+)`", text))
    request = json.dumps({"ciphertext": team.must("shop", "base64 --wrap=0 invoice.qrt")})
    call = f"curl -sS --unix-socket /run/{GATEWAY}/api.sock localhost/v1/decrypt -d {shlex.quote(request)}"

    def decrypts() -> bool:
        return base64.b64decode(json.loads(team.must("shop", call))["plaintext"]) == f"{INVOICE}\n".encode()

    eventually(lambda: shop.must("curl --fail 127.0.0.1:9402/readyz"))
    assert shop.attempt(call, "shop").returncode != 0
    shop.must(f"usermod --append --groups {GATEWAY} shop")
    eventually(decrypts)
    assert_confined(shop, GATEWAY)

    folder = shop.must(f"stat --format=%i /run/{GATEWAY}")
    assert_survives_crash(shop, GATEWAY)
    eventually(decrypts)
    assert_wrong_setting_is_final(shop, GATEWAY, settings)
    assert_upgrade_restarts(shop, GATEWAY)
    eventually(decrypts)
    assert shop.must(f"stat --format=%i /run/{GATEWAY}") == folder
    shop.reboot()
    eventually(decrypts)
    assert_purges(shop, GATEWAY)

    shop.must("rm -r /etc/quorate")
    install(shop, GATEWAY)
    assert shop.must("stat --format=%a /etc/quorate") == "755"


def test_kms2_unit(team: Team) -> None:
    """No package has this unit, so it is installed as from the archive."""
    shop = team.machines["shop"]
    unit = (ROOT / f"deploy/systemd/{KMS2}.service").read_text()
    shop.must(f"cat >/etc/systemd/system/{KMS2}.service", stdin=unit)
    shutil.copy(BIN / GATEWAY, shop.root / "usr/local/bin")
    shop.must(find(r"#   (useradd .*)", unit))
    team.must("alice", "cat >>cluster.toml", '\n[keys.kubernetes]\npurpose = "wrap"\nclients = []\n')
    add_client(team, "cp-1", f"/var/lib/{KMS2}", "kubernetes")
    shop.must(find(r"#   (chown .*)", unit) + f" && systemctl enable --now {KMS2}")
    ready = f"curl --fail 127.0.0.1:7490/readyz && test -S /run/{KMS2}/kms2.sock"
    eventually(lambda: shop.must(ready))
    assert_confined(shop, KMS2)
    assert_survives_crash(shop, KMS2)
    eventually(lambda: shop.must(ready))
    shop.must(f"systemctl disable --now {KMS2} && rm /usr/local/bin/{GATEWAY}")


@pytest.mark.parametrize("name", ["node-2", "coordinator-1"])
def test_purge_keeps_what_a_server_needs_to_return(team: Team, name: str) -> None:
    machine, unit = team.machines[name], SERVERS[name]
    assert_purges(machine, unit)
    install(machine, unit)
    machine.must(f"systemctl enable --now {unit}")
    assert_has_share(team, "node-2")


def rotation() -> list[Step]:
    """Returns the commands of an identity rotation, with the option that the page asks for at 2 of 3."""
    commands = steps(section(ROTATION, "Rotate a node's identity"))
    renew = "quorate cluster renew"
    return [replace(s, command=s.command.replace(renew, f"{renew} --accept-no-spare")) for s in commands]


def unfinished(step: Step) -> Step:
    """Expects the exit code for a change that is not in effect yet."""
    return replace(step, command=f"{step.command} # exits with 9")


def add_client(team: Team, name: str, home: str, key: str) -> None:
    """Creates a client as root on the application's machine, and grants it a key."""
    shop = team.machines["shop"]
    shop.must("cat >roster.json", stdin=team.must("alice", "cat .quorate/roster.json"))
    options = f"--name {name} --dir {home} --roster roster.json --fingerprint {fingerprint(team)}"
    public = find(rf"{name}=(\S+)", shop.must(f"quorate client keygen {options}"))
    text = team.must("alice", "cat cluster.toml").replace(
        "\n[clients]\n", f'\n[clients]\n{name} = "{public}"\n'
    )
    text = re.sub(rf"(\n\[keys\.{key}\][^[]*clients = \[)", rf'\1"{name}", ', text)
    for operator in ("alice", "bob"):
        team.must(operator, "cat >cluster.toml", f"{text}\n")
    team.follow([unfinished(Step("alice", False, "quorate apply"))])
    team.follow([Step("bob", False, "quorate apply # exits with 8")])


def carry(folder: Path, home: Path) -> None:
    """Copies a folder into somebody's home directory."""
    shutil.copytree(folder, home / folder.name, dirs_exist_ok=True)
    run("chown", "--recursive", f"--reference={home}", home / folder.name)


def install(machine: Machine, package: str) -> None:
    machine.must(f"apt-get install --yes {PACKAGES}/{package}_*.deb")
    assert state(machine, package) == ("disabled", "inactive")


def upgrade(machine: Machine, package: str) -> None:
    machine.must(f"apt-get install --yes {PACKAGES}/next/{package}_*.deb")
    assert machine.must(f"dpkg-query --show {package}").endswith("+next")


def assert_upgrade_restarts(machine: Machine, unit: str) -> None:
    invocation = machine.show(unit, "InvocationID")
    upgrade(machine, unit)
    assert machine.show(unit, "InvocationID") != invocation
    assert state(machine, unit) == ("enabled", "active")
    # The link of a replaced program would end in "(deleted)".
    assert machine.must(f"readlink /proc/{machine.show(unit, 'MainPID')}/exe") == f"/usr/bin/{unit}"


def assert_purges(machine: Machine, unit: str) -> None:
    pid = machine.show(unit, "MainPID")
    machine.must(f"apt-get remove --yes {unit} && test ! -e /proc/{pid}")
    assert f"/var/lib/{unit} was kept" in machine.must(f"apt-get purge --yes {unit}")
    assert machine.show(unit, "LoadState") == "not-found"
    assert machine.must(f"find /etc /usr /run /var/lib/systemd -name '*{unit}*'") == ""
    assert machine.must("systemctl is-system-running") == "running"


def assert_confined(machine: Machine, unit: str) -> None:
    """Checks the running process, since systemd skips some protections that it cannot apply."""
    process = f"/proc/{machine.show(unit, 'MainPID')}"
    status = dict(line.split(":", 1) for line in machine.must(f"cat {process}/status").splitlines())
    assert set(status["Uid"].split()) == {machine.must(f"id --user {unit}")}
    assert [int(status[name], 16) for name in ("CapBnd", "NoNewPrivs", "Seccomp")] == [0, 1, 2]
    assert re.search(r"core file size +0 +0", machine.must(f"cat {process}/limits"))
    assert "Read-only" in machine.attempt(f"touch {process}/root/var/lib/probe").stderr.decode()
    assert machine.must(f"systemd-analyze verify {unit}.service 2>&1").splitlines() == []


def assert_survives_crash(machine: Machine, unit: str) -> None:
    restarts = int(machine.show(unit, "NRestarts"))
    machine.must(f"kill -KILL {machine.show(unit, 'MainPID')}")
    eventually(lambda: int(machine.show(unit, "NRestarts")) == restarts + 1)
    eventually(lambda: machine.show(unit, "ActiveState") == "active")


def assert_wrong_setting_is_final(machine: Machine, unit: str, settings: str) -> None:
    machine.must(f"sed -i '1i no_such_setting = 1' {settings}")
    try:
        machine.attempt(f"systemctl restart {unit}")
        # A unit that waits for its next try is "activating".
        eventually(lambda: machine.show(unit, "ActiveState") == "failed")
        assert machine.show(unit, "ExecMainStatus") == "78"
        eventually(lambda: "no_such_setting" in machine.must(f"journalctl --unit={unit}"))
    finally:
        machine.must(f"sed -i 1d {settings} && systemctl start {unit}")


def assert_serves(team: Team) -> None:
    await_nodes(team)
    assert eventually(lambda: team.must("shop", "quorate decrypt invoice.qrt")) == INVOICE


def assert_has_share(team: Team, name: str) -> None:
    """Decrypts while another node is stopped, which takes the share of this one."""
    assert_serves(team)
    other = team.machines[next(node for node in NODES if node != name)]
    other.must(f"systemctl stop {NODE}")
    try:
        assert eventually(lambda: team.must("shop", "quorate decrypt invoice.qrt")) == INVOICE
    finally:
        other.must(f"systemctl start {NODE}")
    await_nodes(team)


def await_nodes(team: Team) -> None:
    def check() -> None:
        nodes = json.loads(team.must("alice", "quorate --output json cluster status"))["nodes"]
        assert all(node["state"] == "serving" and not node["quarantine"] for node in nodes), nodes

    eventually(check)


def state(machine: Machine, unit: str) -> tuple[str, str]:
    return machine.show(unit, "UnitFileState"), machine.show(unit, "ActiveState")


def identities(team: Team) -> list[str]:
    shown = json.loads(team.must("alice", "quorate --output json cluster show"))
    return [node["identity"] for node in shown["nodes"]]


def fingerprint(team: Team) -> str:
    return find(r'cluster = "(\S+)"', team.must("alice", "cat cluster.toml"))


def split(commands: list[Step], start: str) -> tuple[list[Step], list[Step]]:
    """Divides commands before the first one that begins with `start`."""
    at = next(at for at, step in enumerate(commands) if step.command.startswith(start))
    return commands[:at], commands[at:]


def find(pattern: str, text: str) -> str:
    found = re.search(pattern, text)
    assert found, f"{pattern} is not in: {text}"
    return found[1]
