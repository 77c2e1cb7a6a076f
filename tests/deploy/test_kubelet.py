"""The image and the Helm charts under a real kubelet, with the commands of the manual as printed."""

from __future__ import annotations

import contextlib
import json
import os
import pty
import re
import select
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from authority import Authority
from control_plane import CHARTS
from harness import BIN, PATIENCE, ROOT, Launcher, eventually, program, run
from machine import Machine
from real_kubernetes import PAUSE_IMAGE, Kubernetes, build_images, start_containerd
from test_charts import COUNTRIES, HELLO, documented

pytestmark = pytest.mark.large

NODES = ("node-1", "node-2", "node-3")
SERVERS = ("coordinator-1", *NODES)
IMAGE = re.findall(r"image: (\S+)", documented("node-1.yaml"))[0]
NEXT_IMAGE = "registry.example/quorate:next"
ROTATION, RUNBOOKS = "operate/identity-rotation.md", "recover/runbooks.md"
# The exit code of a command that needs another operator's signature.
PENDING = 9
TIMEOUT = f"--timeout={PATIENCE}s"


def printed(start: str, page: str = "operate/kubernetes.md", party: str = r"\S+") -> str:
    """Returns the page's first command that begins like this, from a console or from the text."""
    text, command = (ROOT / "docs" / page).read_text(), re.escape(start)
    found = re.search(rf"(?m)(?:^{party}\$ |`)({command}[^`#\n]*)", text)
    assert found, f"{page} has no command {start}"
    return found[1].strip()


class Terminal:
    """A person's command on a terminal."""

    def __init__(self, site: Site, party: str, command: str) -> None:
        self.text, self._answered = "", 0
        self._master, slave = pty.openpty()
        site.cleanup.callback(os.close, self._master)
        self.process = subprocess.Popen(
            site.command(party, command), stdin=slave, stdout=slave, stderr=slave, start_new_session=True
        )
        os.close(slave)

    def find(self, pattern: str) -> str | None:
        """Returns the groups of the first match in what the command has printed so far."""
        # Reading fails once the command has ended.
        with contextlib.suppress(OSError):
            while select.select([self._master], [], [], 0)[0]:
                self.text += os.read(self._master, 65536).decode(errors="replace").replace("\r", "")
        found = re.search(pattern, self.text)
        return found and " ".join(found.groups())

    def expect(self, pattern: str) -> str:
        eventually(lambda: self.process.poll() is not None or bool(self.find(pattern)))
        found = self.find(pattern)
        assert found, self.text
        return found

    def invitation(self, guest: str) -> str:
        return self.expect(rf"{guest}: \S+ join (qinv_\S+)\n")

    def code(self) -> str | None:
        return self.find(r"code (\S+): read it to")

    def answer(self, call: dict[str, Terminal]) -> None:
        """Answers a new question, if the party that knows the answer has read it out."""
        self.find("")
        question, answer = self.text[self._answered :].rpartition("\n")[2], None
        if question.endswith("[y/N] "):
            answer = "y"
        elif not question.endswith(": "):
            return
        elif question.startswith("Code of cluster"):
            answer = call["alice"].find(r"code (\S+) of cluster")
        elif "digits of the recovery" in question:
            answer = call["alice"].find(r"recovery (\w+): read it .* and then (\w+)\n")
        elif guest := re.match(r"Code of \w+ ([\w-]+)", question):
            answer = call[guest[1]].code()
        if answer:
            self._answered = len(self.text)
            os.write(self._master, f"{answer}\n".encode())


def converse(call: dict[str, Terminal], *until_ended: str) -> None:
    """Has the parties read their codes to each other, until the commands of the named ones have succeeded."""
    deadline = time.monotonic() + 2 * PATIENCE
    while True:
        codes = {party: terminal.process.poll() for party, terminal in call.items()}
        for terminal in call.values():
            terminal.answer(call)
        transcript = "\n".join(f"--- {party} ({codes[party]})\n{call[party].text}" for party in call)
        assert set(codes.values()) <= {None, 0, PENDING} and time.monotonic() < deadline, transcript
        if all(codes[party] is not None for party in until_ended):
            print(transcript)
            return
        time.sleep(0.1)


class Site:
    """Three nodes and a coordinator that alice and bob found by invitation, and the gateway of `shop`."""

    def __init__(self, plane: Kubernetes, cleanup: contextlib.ExitStack) -> None:
        self.plane, self.cleanup, self.founders = plane, cleanup, ""

    def folder(self, party: str) -> Path:
        folder = self.plane.path / "people" / party
        if not folder.exists():
            folder.mkdir(parents=True)
            (folder / "deploy").symlink_to(ROOT / "deploy")
        return folder

    def command(self, party: str, command: str) -> tuple[str | Path, ...]:
        folder, path = self.folder(party), f"PATH={BIN}:{os.environ['PATH']}"
        env = (f"HOME={folder}", f"KUBECONFIG={self.plane.path}/kubeconfig", path, "NO_COLOR=1")
        return self.plane.machine.command("env", *env, "bash", "-eo", "pipefail", "-c", command, cwd=folder)

    def shell(self, party: str, command: str) -> str:
        return run(*self.command(party, command), timeout=2 * PATIENCE).stdout.decode()

    def quorate(self, party: str, arguments: str) -> Any:
        return json.loads(self.shell(party, f"quorate --output=json {arguments}"))

    def pod(self, server: str) -> Any:
        return self.plane.get(f"pods/{server}-0")

    def log(self, server: str) -> str:
        return self.shell(server, f"kubectl logs {server}-0")

    def install(self, server: str) -> None:
        kind = server.split("-")[0]
        values = documented(f"{kind}-1.yaml").replace(f"{kind}-1", server)
        values = re.sub(r"(?m)^(founders|provider|homeJurisdiction|location):.*", "", values)
        (self.folder(server) / f"{server}.yaml").write_text(values)
        if kind == "node":
            self.shell(server, printed("head -c 32").replace("node-1", server))
        command = printed("helm install node-1").replace("node-1", server)
        self.shell(server, command.replace("quorate-node", f"quorate-{kind}"))
        self.plane.balance(server, f"{server}.example.org")

    def upgrade(self, server: str, options: str = "") -> None:
        """Upgrades a release, and waits until its new pod runs."""
        chart = f"deploy/helm/quorate-{server.split('-')[0]}"
        with self.replaced(server):
            self.shell(server, f"helm upgrade {server} {chart} -f {server}.yaml --set invited=true {options}")

    @contextlib.contextmanager
    def replaced(self, server: str) -> Iterator[None]:
        former = self.pod(server)["metadata"]["uid"]
        yield
        eventually(lambda: self.pod(server)["metadata"]["uid"] != former)
        eventually(lambda: self.pod(server)["status"]["phase"] == "Running")

    def join(self, server: str, leader: Terminal) -> Terminal:
        command = printed("kubectl exec -it node-1-0").replace("node-1", server)
        command = command.replace("node-join", f"{server.split('-')[0]}-join")
        return Terminal(self, server, command.replace("INVITATION", leader.invitation(server)))

    def invite_all(self, command: str, servers: tuple[str, ...]) -> dict[str, Terminal]:
        alice = Terminal(self, "alice", command)
        call = {"alice": alice} | {server: self.join(server, alice) for server in servers}
        return call | {"bob": Terminal(self, "bob", f"quorate join {alice.invitation('bob')}")}

    def found(self) -> None:
        for server in SERVERS:
            self.install(server)
        description = 'name = "example"\noperators = ["alice", "bob"]\n'
        for server in SERVERS:
            kind, number = server.split("-")
            endpoint = re.findall(r"endpoint: \S+:(\d+)", documented(f"{kind}-1.yaml"))[0]
            description += f'[[{kind}]]\nname = "{server}"\nendpoint = "{server}.example.org:{endpoint}"\n'
            if kind == "node":
                country = f'"{COUNTRIES[number]}"'
                description += (
                    f'provider = "P{number}"\nhome_jurisdiction = {country}\nlocation = {country}\n'
                )
            eventually(lambda server=server: "-join INVITATION" in self.log(server))
            assert not self.is_ready(server)
        (self.folder("alice") / "founding.toml").write_text(description)
        call = self.invite_all("quorate found", SERVERS)
        converse(call, *call)
        self.await_servers()

    def deploy_gateway(self) -> None:
        shop, operators = self.folder("shop"), self.quorate("alice", "cluster show")["operators"]
        self.founders = ",".join(f"{operator['name']}={operator['key']}" for operator in operators)
        self.shell("shop", f"FOUNDERS={self.founders}; {printed('quorate client keygen')}")
        self.order("client add ../shop/shop/client.card")
        self.order("key create invoices --purpose decrypt --client shop")
        self.shell("shop", "cp ../alice/.quorate/roster.json .")
        authority = Authority(shop)
        authority.issue("client")
        authority.issue("server")
        tls = "--from-file=tls.crt=ca-server.pem --from-file=tls.key=ca-server.pem --from-file=ca.crt=ca.pem"
        self.shell("shop", f"kubectl create secret generic keys-tls {tls}")
        (shop / "keys.yaml").write_text(documented("keys.yaml"))
        for start in ("kubectl create secret generic shop", "kubectl create configmap", "helm install keys"):
            self.shell("shop", printed(start, party="shop"))
        self.await_gateways()

    def order(self, arguments: str) -> None:
        proposed = self.quorate("alice", f"{arguments} || [ $? = {PENDING} ]")
        self.quorate("bob", f"order approve {proposed['order']} --yes")

    def is_ready(self, server: str) -> bool:
        return all(status["ready"] for status in self.pod(server)["status"]["containerStatuses"])

    def await_servers(self) -> None:
        eventually(lambda: all(map(self.is_ready, SERVERS)))
        eventually(lambda: self.quorate("alice", "cluster status")["serving"] == len(NODES))
        # A server that the kubelet had to start again has crashed, or has failed a probe.
        restarts = [self.pod(server)["status"]["containerStatuses"][0]["restartCount"] for server in SERVERS]
        assert not any(restarts), restarts

    def await_gateways(self) -> None:
        self.shell("shop", f"kubectl rollout status deployment/keys {TIMEOUT}")

    def call(self, method: str, **body: str) -> Any:
        """Calls the gateways at their Service. Their certificate names 127.0.0.1."""
        route = f"--connect-to ::{self.plane.get('services/keys')['spec']['clusterIP']}:"
        curl = f"curl -sS --fail-with-body --max-time 20 --cacert ca.pem --cert ca-client.pem {route}"
        url = f"https://127.0.0.1:8300/v1/{method}"
        return json.loads(self.shell("shop", f"{curl} {url} --json '{json.dumps(body)}'"))

    def encrypt(self) -> str:
        return eventually(lambda: self.call("encrypt", key="invoices", plaintext=HELLO)["ciphertext"])

    def decrypt(self, ciphertext: str) -> str:
        return eventually(lambda: self.call("decrypt", ciphertext=ciphertext)["plaintext"])

    def decrypt_without(self, node: str, ciphertext: str) -> str:
        """Decrypts while a node is on standby, which takes the shares of both others."""
        self.upgrade(node, "--set standby=true")
        plaintext = self.decrypt(ciphertext)
        self.upgrade(node)
        self.await_servers()
        return plaintext

    def report(self) -> None:
        """Prints what pytest shows if a test has failed."""
        logs = "for pod in $(kubectl get pods -o name); do kubectl logs --prefix --tail=25 $pod || :; done"
        print(self.shell("shop", f"kubectl get pods; kubectl get events | tail -30; {logs}"))


@pytest.fixture(scope="module")
def running(module_launch: Launcher) -> Iterator[Site]:
    for name in ("docker", "dockerd", "runc", "iptables", "kubectl", "helm"):
        program(name)
    with contextlib.ExitStack() as cleanup:
        machine = Machine(module_launch.path / "machine", cleanup)
        start_containerd(machine)
        build_images(machine, IMAGE, NEXT_IMAGE)
        cleanup.enter_context(machine.network())
        plane = Kubernetes(module_launch, machine)
        cleanup.callback(plane.close)
        site = Site(plane, cleanup)
        try:
            site.found()
            site.deploy_gateway()
        except Exception:
            site.report()
            raise
        yield site


@pytest.fixture
def site(running: Site) -> Iterator[Site]:
    yield running
    running.report()


def test_invited_pods_found_a_cluster_that_decrypts(site: Site) -> None:
    assert site.decrypt(site.encrypt()) == HELLO
    assert "serving" in site.shell("node-1", printed("kubectl exec node-1-0 -- quorate-node status"))


def test_sidecar_starts_before_its_application(site: Site) -> None:
    chart = site.folder("shop") / "cart"
    shutil.copytree(CHARTS / "quorate-gateway", chart / "charts/quorate-gateway")
    (chart / "templates").mkdir()
    for name in ("Chart.yaml", "values.yaml", "templates/pod.yaml"):
        (chart / name).write_text(documented(name).replace("registry.example/cart", PAUSE_IMAGE))
    site.shell("shop", f"helm install cart ./cart; kubectl wait --for=condition=Ready pod/cart {TIMEOUT}")
    body = json.dumps({"ciphertext": site.encrypt()})
    head = f"POST /v1/decrypt HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
    # The image has no curl.
    send = "$s = IO::Socket::UNIX->new(shift) or die $!; print $s shift; print <$s>"
    perl = (
        "perl",
        "-MIO::Socket::UNIX",
        "-e",
        send,
        "/run/quorate-gateway/api.sock",
        f"{head}\r\n\r\n{body}",
    )
    assert HELLO in site.shell("shop", f"kubectl exec cart -c cart -- {shlex.join(perl)}")
    site.shell("shop", "kubectl delete pod cart --grace-period=1")


def test_servers_start_again_in_new_pods(site: Site) -> None:
    ciphertext = site.encrypt()
    for server in ("node-1", "coordinator-1"):
        with site.replaced(server):
            site.shell(server, f"kubectl delete pod {server}-0")
    site.await_servers()
    assert site.decrypt_without("node-2", ciphertext) == HELLO


def test_upgrade_changes_image_and_settings(site: Site) -> None:
    ciphertext = site.encrypt()
    for server, setting in (("node-2", "log_format"), ("coordinator-1", "log")):
        site.upgrade(server, f"""--set image={NEXT_IMAGE} --set 'settings={setting} = "json"'""")
        site.await_servers()
        assert '"level":"INFO"' in site.log(server)
    assert site.decrypt(ciphertext) == HELLO

    # No call may fail while the gateways' pods are replaced.
    upgrade = f"helm upgrade keys deploy/helm/quorate-gateway --reuse-values --set image={NEXT_IMAGE}"
    site.shell("shop", upgrade)

    def images() -> list[str]:
        pods = site.plane.get("pods?labelSelector=app.kubernetes.io/instance=keys")["items"]
        return [pod["spec"]["containers"][0]["image"] for pod in pods]

    deadline = time.monotonic() + PATIENCE
    while images() != [NEXT_IMAGE] * 2:
        assert site.call("decrypt", ciphertext=ciphertext)["plaintext"] == HELLO
        assert time.monotonic() < deadline


def test_identity_is_rotated_in_its_pod(site: Site) -> None:
    ciphertext = site.encrypt()
    invite = printed("quorate cluster renew node-3 --invite", ROTATION)
    alice = Terminal(site, "alice", f"{invite} --accept-no-spare")
    join = printed("kubectl exec -it node-3-0", ROTATION).replace("INVITATION", alice.invitation("node-3"))
    call = {"alice": alice, "node-3": Terminal(site, "node-3", join)}
    converse(call, *call)
    sign = printed("quorate cluster renew node-3 --code", ROTATION)
    converse({"bob": Terminal(site, "bob", f"CODE={call['node-3'].code()}; {sign}")}, "bob")
    assert "no renewal is open" in site.shell("alice", "quorate cluster renew")
    assert "erased" in site.shell("node-3", printed("kubectl exec node-3-0 -- quorate-node erase-former"))
    site.await_servers()
    with site.replaced("node-3"):
        site.shell("node-3", "kubectl delete pod node-3-0")
    site.await_servers()
    assert site.decrypt_without("node-1", ciphertext) == HELLO


def test_node_with_a_new_volume_is_replaced(site: Site) -> None:
    ciphertext = site.encrypt()
    with site.replaced("node-1"):
        site.shell("node-1", f"{printed('kubectl delete pvc')}; {printed('kubectl delete pod')}")
    invite = printed("quorate cluster replace node-3 --invite", RUNBOOKS).replace("node-3", "node-1")
    alice = Terminal(site, "alice", invite)
    call = {"alice": alice, "node-1": site.join("node-1", alice)}
    converse(call, *call)
    sign = printed("quorate cluster replace node-3 --code", RUNBOOKS).replace("node-3", "node-1")
    converse({"bob": Terminal(site, "bob", f"CODE={call['node-1'].code()}; {sign}")}, "bob")
    site.await_servers()
    assert site.decrypt_without("node-2", ciphertext) == HELLO


def test_keys_are_recovered_from_the_volumes(site: Site) -> None:
    ciphertext = site.encrypt()
    for node in NODES:
        site.upgrade(node, "--set standby=true")
    call = site.invite_all("quorate recovery lead", NODES)
    converse(call, *NODES)
    for node in NODES:
        site.upgrade(node)
    converse(call, *call)
    site.await_servers()
    site.await_gateways()
    assert site.decrypt(ciphertext) == HELLO


def test_node_without_an_invitation_takes_its_roster_from_the_config_map(site: Site) -> None:
    ciphertext, folder = site.encrypt(), site.folder("node-2")
    values = documented("node-1.yaml").replace("node-1", "node-2").replace("NO", COUNTRIES["2"])
    (folder / "files.yaml").write_text(re.sub(r"founders: .*", f"founders: [{site.founders}]", values))
    site.shell("node-2", "helm uninstall node-2; kubectl delete pvc data-node-2-0")
    site.shell("node-2", "helm install node-2 deploy/helm/quorate-node --values files.yaml")
    site.plane.balance("node-2", "node-2.example.org")
    eventually(lambda: "waiting for the cluster's bundle" in site.log("node-2"))
    site.shell("node-2", "kubectl exec node-2-0 -- cat /data/node.card >node.card")
    site.order("cluster replace 2 --node-file ../node-2/node.card")
    site.shell("node-2", f"cp ../bob/.quorate/roster.json .; {printed('kubectl create configmap')}")
    site.await_servers()
    site.order("cluster apply")
    assert site.decrypt_without("node-3", ciphertext) == HELLO
