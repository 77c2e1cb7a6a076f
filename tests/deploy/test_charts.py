"""The Helm charts with the files of docs/operate/kubernetes.md, in a real API server and as running pods."""

from __future__ import annotations

import base64
import json
import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests

from authority import Authority
from control_plane import CHARTS, NAMESPACE, ControlPlane
from harness import (
    BIN,
    PATIENCE,
    PENDING,
    ROOT,
    Argument,
    Launcher,
    eventually,
    free_port,
    give_up,
    program,
    run,
)
from identity_provider import IdentityProvider
from kubelet import Container, Pod, can_mount
from postgres import PASSWORD, Postgres
from transit_client import TOKEN

COUNTRIES = {"1": "NO", "2": "CH", "3": "CA"}
HELLO = base64.b64encode(b"hello").decode()


def documented(name: str) -> str:
    """Returns the block of the page that begins with this file's name."""
    page = (ROOT / "docs/operate/kubernetes.md").read_text()
    return page.split(f"```yaml\n# {name}\n")[1].split("```")[0]


class Site:
    """Three nodes and a coordinator from the charts, founded by alice and bob, and the client `shop`."""

    def __init__(self, plane: ControlPlane) -> None:
        self.plane, self.path = plane, plane.path
        self.founders = ",".join(self.keygen("operator", name) for name in ("alice", "bob"))
        self.keygen("client", "shop", f"--founder={self.founders}")
        names = ("node-1", "node-2", "node-3", "coordinator-1")
        for name in names:
            self.install(name)
        self.pods = {name: plane.run_pod(name) for name in names}
        cards = [self.path / "bob/operator.card", self.path / "shop/client.card", *map(self.card, names)]
        bundle = self.path / "cluster.bundle"
        self.quorate("alice", "cluster", "init", *cards, "--threshold=2", "--name=example")
        self.give(bundle)
        for name in names:
            self.await_log(name, "bob, a founder, has not signed")
            assert not self.server(name).probe("startup")
        self.quorate("bob", "cluster", "sign", bundle, "--yes")
        self.give(bundle)
        for operator in ("alice", "bob"):
            shutil.copy(bundle, self.path / operator)
        self.await_nodes()
        self.order("key", "create", "invoices", "--purpose=decrypt", "--client=shop")
        home = {name: (self.path / "shop" / name).read_bytes() for name in ("identity.key", "founders")}
        plane.put("secrets", "shop", home)

    def quorate(self, home: str, *arguments: Argument, code: int = 0) -> Any:
        command = (BIN / "quorate", "--home", self.path / home, "--output=json", *arguments)
        return json.loads(run(*command, cwd=self.path, code=code).stdout)

    def keygen(self, role: str, name: str, *options: str) -> str:
        report = self.quorate(name, role, "keygen", f"--name={name}", f"--dir={name}", *options)
        return f"{name}={report['key']}"

    def order(self, *command: Argument) -> None:
        proposed = self.quorate("alice", *command, code=PENDING)
        self.quorate("bob", "order", "approve", proposed["order"], "--yes")

    def install(self, name: str) -> None:
        kind, port = name.split("-")[0], free_port()
        values = documented(f"{kind}-1.yaml").replace(f"{kind}-1", name)
        values = re.sub(r"founders: .*", f"founders: [{self.founders}]", values)
        values = re.sub(r"endpoint: .*", f"endpoint: 127.0.0.1:{port}", values)
        # No provider or country may hold a threshold of shares.
        values = values.replace("Nordlys", name).replace("NO", COUNTRIES[name[-1]])
        (self.path / f"{name}.yaml").write_text(f"{values}port: {port}\nmetricsPort: {free_port()}\n")
        self.plane.put("secrets", f"{name}-kek", {"kek": os.urandom(32)})
        self.upgrade(name)

    def upgrade(self, name: str, *options: str) -> None:
        chart = CHARTS / f"quorate-{name.split('-')[0]}"
        self.plane.install(name, chart, f"--values={self.path}/{name}.yaml", *options)

    def server(self, name: str) -> Container:
        return self.pods[name].containers[0]

    def card(self, name: str) -> Path:
        self.await_log(name, "waiting for the cluster's bundle")
        path = self.path / f"{name}.card"
        path.write_bytes(self.server(name).exec("cat", f"/data/{name.split('-')[0]}.card"))
        return path

    def give(self, file: Path) -> None:
        self.plane.put("configmaps", "quorate-bundle", {"cluster.bundle": file.read_bytes()})
        for pod in self.pods.values():
            pod.sync_volumes()

    def await_log(self, name: str, text: str) -> None:
        eventually(lambda: text in self.server(name).server.log())

    def await_nodes(self) -> None:
        eventually(lambda: self.quorate("alice", "cluster", "status")["serving"] == 3)


class Gateway:
    """The page's gateway behind a Service, with mutual TLS."""

    def __init__(self, site: Site) -> None:
        self.authority = Authority(site.path)
        self.client = str(self.authority.issue("client"))
        pem = self.authority.issue("server").read_bytes()
        tls = {"tls.crt": pem, "tls.key": pem, "ca.crt": self.authority.path.read_bytes()}
        site.plane.put("secrets", "keys-tls", tls)
        values = site.path / "keys.yaml"
        text = documented("keys.yaml").replace("8300", str(free_port()))
        values.write_text(text.replace("[api]", "refresh_ms = 500\n  [api]"))
        options = (f"--values={values}", f"--set=metricsPort={free_port()}")
        site.plane.install("keys", CHARTS / "quorate-gateway", *options)
        self.pod = site.plane.run_pod("keys")
        self.container = self.pod.containers[0]
        self.port = self.container.port(site.plane.get("services/keys")["spec"]["ports"][0]["targetPort"])
        eventually(lambda: self.container.probe("readiness"))

    def call(self, method: str, **body: str) -> Any:
        url, authority = f"https://127.0.0.1:{self.port}/v1/{method}", str(self.authority.path)
        return requests.post(url, json=body, cert=self.client, verify=authority, timeout=PATIENCE).json()

    def encrypt(self) -> str:
        return eventually(lambda: self.call("encrypt", key="invoices", plaintext=HELLO)["ciphertext"])

    def decrypt(self, ciphertext: str) -> str:
        return eventually(lambda: self.call("decrypt", ciphertext=ciphertext)["plaintext"])


@pytest.fixture(scope="module")
def plane(module_launch: Launcher) -> Iterator[ControlPlane]:
    plane = ControlPlane(module_launch)
    yield plane
    plane.close()


@pytest.fixture(scope="module")
def site(plane: ControlPlane) -> Site:
    if not can_mount():
        give_up("pods need root, and the right to mount")
    return Site(plane)


@pytest.fixture(scope="module")
def gateway(site: Site) -> Gateway:
    return Gateway(site)


def selects(selector: dict[str, str], pod: Any) -> bool:
    return selector.items() <= pod["metadata"]["labels"].items()


def test_charts_found_a_cluster_that_decrypts(site: Site, gateway: Gateway) -> None:
    assert gateway.decrypt(gateway.encrypt()) == HELLO
    for container in (gateway.container, *map(site.server, site.pods)):
        assert all(container.probe(kind) for kind in ("startup", "readiness", "liveness"))
    assert b"serving" in site.server("node-1").exec("quorate-node", "status")
    assert not (site.pods["node-1"].volumes["data"] / "kek").exists()

    pods = site.plane.get("pods")["items"]
    for name in (*site.pods, "keys"):
        service = site.plane.get(f"services/{name}")["spec"]
        own = [pod for pod in pods if pod["metadata"]["name"].startswith(name)]
        assert [pod for pod in pods if selects(service["selector"], pod)] == own
        ports = {port["name"]: port["containerPort"] for port in own[0]["spec"]["containers"][0]["ports"]}
        assert [ports[port["targetPort"]] for port in service["ports"]] == [service["ports"][0]["port"]]
        assert service.get("publishNotReadyAddresses", False) == name.startswith("node")


def test_sidecar_serves_its_application_alone(site: Site, gateway: Gateway) -> None:
    chart = site.path / "cart"
    shutil.copytree(CHARTS / "quorate-gateway", chart / "charts/quorate-gateway")
    (chart / "templates").mkdir()
    for name in ("Chart.yaml", "values.yaml", "templates/pod.yaml"):
        (chart / name).write_text(documented(name))
    site.plane.install("cart", chart, f"--set=quorate.metricsPort={free_port()}")
    pod = site.plane.run_pod("cart")
    sidecar, application = pod.containers
    curl = ("curl", "--unix-socket", "/run/quorate-gateway/api.sock", "localhost/v1/decrypt", "--json")
    response = application.exec(*curl, json.dumps({"ciphertext": gateway.encrypt()}))
    assert json.loads(response)["plaintext"] == HELLO
    assert sidecar.probe("liveness")
    assert site.plane.get("services/cart-quorate")["code"] == 404
    assert pod.stop() == [0]


@pytest.mark.large
def test_replicas_share_a_database_that_is_copied(site: Site, postgres: Postgres) -> None:
    plane, database, authority = site.plane, postgres.create_database(), Authority(site.path, "vault")
    for name, purpose in (("store", "wrap"), ("kmip", "derive")):
        site.order("key", "create", name, f"--purpose={purpose}", "--client=shop")
    pem = authority.issue("server").read_bytes()
    tls = {"tls.crt": pem, "tls.key": pem, "ca.crt": authority.path.read_bytes()}
    plane.put("secrets", "vault", {**tls, "tokens": TOKEN.encode()})
    login = {"password": PASSWORD.encode(), "ca.crt": postgres.authority.path.read_bytes()}
    plane.put("secrets", "database", login)
    text = documented("vault.yaml").replace("db.internal/quorate", f"127.0.0.1:{postgres.port}/{database}")
    for port in ("8200", "5696"):
        text = re.sub(rf"\b{port}\b", str(free_port()), text)
    values = site.path / "vault.yaml"
    values.write_text(f"{text}metricsPort: {free_port()}\n")
    plane.install("vault", CHARTS / "quorate-gateway", f"--values={values}")

    def start_replica() -> Container:
        container = plane.run_pod("vault").containers[0]
        eventually(lambda: container.probe("startup"))
        return container

    def secret(replica: Container, method: str, body: Any = None) -> requests.Response:
        url, headers = f"https://127.0.0.1:{replica.port('transit')}/v1/kv/db", {"X-Vault-Token": TOKEN}
        options = {"json": body, "headers": headers, "verify": str(authority.path), "timeout": PATIENCE}
        return requests.request(method, url, **options)

    first = start_replica()
    assert secret(first, "GET").status_code >= 500 and not first.probe("readiness")
    page = (ROOT / "docs/operate/kubernetes.md").read_text()
    create = re.findall(r"kubectl exec deployment/vault -- (.*)", page)[0]
    first.exec("env", "STORE=" + re.findall(r'"(postgres://.*)"', text)[0], "sh", "-c", create)
    eventually(lambda: first.probe("readiness"))
    secret(first, "PUT", {"password": "hunter2"}).raise_for_status()
    # All pods have this machine's ports, so one runs at a time.
    assert first.server.stop() == 0
    second = start_replica()
    assert secret(second, "GET").json()["data"] == {"password": "hunter2"}
    assert second.server.stop() == 0

    job = plane.request("/apis/batch/v1/namespaces/quorate/cronjobs/vault-copy").json()["spec"]["jobTemplate"]
    template = job["spec"]["template"]
    template["metadata"]["name"] = "copy"
    admitted = plane.request(f"{NAMESPACE}/pods", template)
    assert admitted.ok, admitted.text
    assert not selects(plane.get("services/vault")["spec"]["selector"], template)
    [copier] = Pod(admitted.json(), plane.get, site.path / "copy", site.path / "claims").containers
    assert b"secrets: 1" in copier.exec(*copier.spec["command"])
    assert (site.path / "claims/vault-copies/kmip.store").is_file()


CLOUD_URL = "https://keys.example.com"
CLOUD_DOORS = {
    "workspace": f'url = "{CLOUD_URL}"\nkey = "documents"\naccess_file = "/secrets/clouds/access.toml"',
    "dke": f'url = "{CLOUD_URL}"\nrules_file = "/secrets/clouds/rules.toml"\n'
    'issuer = ["https://login.example"]\nissuer_keys_file = "/secrets/clouds/login.json"',
    "azure-ekm": 'key = ["azure"]\ntls_client_ca = "/secrets/clouds/ca.crt"\ntls_client_name = ["pool"]',
}
CLOUD_ACCESS = b"""
google = [{ issuer = "https://google.example", audiences = ["keys"], keys_file = "google.json" }]
[[identity_provider]]
issuer = "https://login.example"
audiences = ["keys"]
domains = ["example.com"]
keys_file = "login.json"
"""


@pytest.mark.large
def test_cloud_doors_have_replicas_without_a_volume(site: Site) -> None:
    plane, authority = site.plane, Authority(site.path, "clouds")
    site.order("key", "create", "documents", "--purpose=wrap", "--client=shop")
    login, google = (IdentityProvider(f"https://{name}.example", "keys") for name in ("login", "google"))
    files = {
        "tls.pem": authority.issue("server").read_bytes(),
        "ca.crt": authority.path.read_bytes(),
        "login.json": json.dumps(login.key_set()).encode(),
        "google.json": json.dumps(google.key_set()).encode(),
        "access.toml": CLOUD_ACCESS,
        "rules.toml": b'keys.office.allow = [{ roles = ["Reader"] }]',
    }
    plane.put("secrets", "clouds", files)
    ports = {door: free_port() for door in CLOUD_DOORS}
    tls = 'tls_cert = "/secrets/clouds/tls.pem"\ntls_key = "/secrets/clouds/tls.pem"'
    sections = (f'[{door}]\nlisten = "[::]:{ports[door]}"\n{tls}\n{own}' for door, own in CLOUD_DOORS.items())
    values = {
        "image": "quorate:test",
        "home": [{"secret": {"name": "shop"}}, {"configMap": {"name": "quorate-bundle"}}],
        "secrets": ["clouds"],
        "config": "\n".join(sections),
        "ports": ports,
        "service": {"ports": {"azure-ekm": 443}},
        "metricsPort": free_port(),
    }
    (site.path / "clouds.yaml").write_text(json.dumps(values))
    plane.install("clouds", CHARTS / "quorate-gateway", f"--values={site.path}/clouds.yaml")
    service = plane.get("services/clouds")["spec"]["ports"]
    assert {port["targetPort"]: port["port"] for port in service} == ports | {"azure-ekm": 443}
    options = {"cert": str(authority.issue("pool")), "verify": str(authority.path), "timeout": PATIENCE}

    def post(door: str, path: str, **body: Any) -> requests.Response:
        return requests.post(f"https://127.0.0.1:{ports[door]}/{path}", json=body, **options)

    def workspace_of_new_replica(path: str, **body: str) -> Any:
        replica = plane.run_pod("clouds").containers[0]
        eventually(lambda: replica.probe("readiness"))
        context = {"correlation_id": "1", "pool_name": "pool"}
        assert post("azure-ekm", "info?api-version=0.1-preview", request_context=context).ok
        assert CLOUD_URL in post("dke", "office/1/decrypt").headers["WWW-Authenticate"]
        user, document = "ada@example.com", {"resource_name": "a", "role": "writer", "kacls_url": CLOUD_URL}
        body |= {
            "authentication": login.token(email=user),
            "authorization": google.token(email=user, **document),
        }
        answer = post("workspace", path, **body).json()
        # All pods have this machine's ports, so one runs at a time.
        assert replica.server.stop() == 0
        return answer

    wrapped = workspace_of_new_replica("wrap", key=HELLO)
    assert workspace_of_new_replica("unwrap", **wrapped) == {"key": HELLO}


@pytest.mark.large
def test_upgrade_keeps_identity_and_applies_settings(site: Site) -> None:
    for name, setting in (("node-2", "log_format"), ("coordinator-1", "log")):
        site.upgrade(name, f'--set=settings={setting} = "json"')
        assert site.pods[name].stop() == [0]
        site.pods[name] = site.plane.run_pod(name)
    site.await_nodes()
    for name in ("node-2", "coordinator-1"):
        site.await_log(name, '"level":"INFO"')


@pytest.mark.large
def test_pod_is_renewed_and_starts_again(site: Site, gateway: Gateway) -> None:
    ciphertext, node = gateway.encrypt(), site.server("node-2")
    page = (ROOT / "docs/operate/identity-rotation.md").read_text()
    renew = re.findall(r"`kubectl exec \S+ -- (.*?)`", page)[0].split()
    # The code is on stderr.
    printed = node.exec("sh", "-c", '"$@" 2>&1', "sh", *renew).decode()
    code = ("--code", re.findall(r"code: (\S+)", printed)[0], "--yes")
    (site.path / "next.card").write_bytes(node.exec(*renew))
    begin = ("cluster", "renew", "node-2", "--node-file=next.card", "--accept-no-spare", *code)
    site.quorate("alice", *begin, code=PENDING)
    assert site.quorate("bob", "cluster", "renew", "node-2", *code)["stage"] == "closed"
    assert b"erased" in node.exec(*renew[:-1], "erase-former")

    # The ConfigMap still has the founding bundle, which lacks the new identity.
    assert site.pods["node-2"].stop() == [0]
    site.plane.delete("pods/node-2-0")
    site.pods["node-2"] = site.plane.run_pod("node-2")
    site.await_nodes()
    site.pods["node-1"].stop()
    assert gateway.decrypt(ciphertext) == HELLO
    site.pods["node-1"].start()
    site.await_nodes()


@pytest.mark.large
def test_pod_with_an_empty_volume_replaces_its_node(site: Site, gateway: Gateway) -> None:
    ciphertext = gateway.encrypt()
    site.pods["node-3"].stop()
    shutil.rmtree(site.pods["node-3"].volumes["data"])
    site.plane.delete("pods/node-3-0")
    site.pods["node-3"] = site.plane.run_pod("node-3")
    site.await_log("node-3", "has no node with this identity")
    site.order("cluster", "replace", "3", "--node-file", site.card("node-3"))
    site.give(site.path / "bob/roster.json")
    site.await_nodes()
    site.order("cluster", "apply")

    site.pods["node-1"].stop()
    assert gateway.decrypt(ciphertext) == HELLO
    site.pods["node-3"].stop()
    eventually(lambda: not gateway.container.probe("readiness"))
    assert gateway.container.probe("liveness")
    for name in ("node-1", "node-3"):
        site.pods[name].start()
    site.await_nodes()


def test_entrypoint_never_empties_a_used_volume(site: Site) -> None:
    node = site.server("node-1")
    data = site.pods["node-1"].volumes["data"]
    (data / "identity.key").rename(data / "aside")
    try:
        # A first failure must leave no marker that lets the second start begin afresh.
        for _ in range(2):
            with pytest.raises(RuntimeError, match=r"exited with 78: .* has keys or a store"):
                node.exec(*node.spec["command"])
    finally:
        (data / "aside").rename(data / "identity.key")
    assert (data / "store").is_dir()


def test_dashboard_asks_only_for_served_metrics(site: Site, gateway: Gateway) -> None:
    gateway.decrypt(gateway.encrypt())
    dashboard = json.loads((ROOT / "deploy/prometheus/quorate.dashboard.json").read_text())
    targets = [target for panel in dashboard["panels"] for target in panel.get("targets", [])]
    queries = [target["expr"].replace("$__rate_interval", "1m") for target in targets]
    rules = [{"record": f"query{number}", "expr": query} for number, query in enumerate(queries)]
    (site.path / "queries.yml").write_text(json.dumps({"groups": [{"name": "all", "rules": rules}]}))
    checked = run(program("promtool"), "check", "rules", site.path / "queries.yml")
    assert f"SUCCESS: {len(rules)} rules".encode() in checked.stdout

    containers = (gateway.container, *map(site.server, site.pods))
    served = "".join(container.get("metrics", "/metrics").text for container in containers)
    for target in targets:
        grouped = re.findall(r"by \((.*?)\)", target["expr"])
        labels = set(re.findall(r"\w+", " ".join(grouped)))
        labels |= set(re.findall(r"\{\{(\w+)\}\}", target.get("legendFormat", "")))
        for name in re.findall(r"(\w+)\{", target["expr"]):
            samples = " ".join(re.findall(rf"^{name}[{{ ].*", served, re.MULTILINE))
            assert samples, name
            assert labels - {"instance"} <= set(re.findall(r'(\w+)="', samples)), target


def test_plugin_runs_on_every_kind_of_control_plane(plane: ControlPlane) -> None:
    role = "node-role.kubernetes.io/control-plane"
    for name, labels in (("kubeadm", {role: ""}), ("rke2", {role: "true"}), ("worker", {})):
        plane.request("/api/v1/nodes", {"metadata": {"name": name, "labels": labels}}).raise_for_status()
    plane.install("kms2", CHARTS / "quorate-kms2", "--set=image=quorate:test", namespace="kube-system")

    def machines() -> list[str]:
        pods = plane.request("/api/v1/namespaces/kube-system/pods").json()["items"]
        return sorted(re.findall(r'"values": \["(\w+)"\]', json.dumps([pod["spec"] for pod in pods])))

    eventually(lambda: machines() == ["kubeadm", "rke2"])
    status = "/apis/apps/v1/namespaces/kube-system/daemonsets/kms2"
    eventually(lambda: plane.request(status).json()["status"]["desiredNumberScheduled"] == 2)


@pytest.mark.parametrize(
    ("chart", "file", "change", "reason"),
    [
        ("node", "node-1.yaml", "kek: secret", "kek"),
        ("node", "node-1.yaml", "location: NO", "location"),
        ("node", "node-1.yaml", "founders: []", "founders"),
        ("coordinator", "coordinator-1.yaml", "endpoint: example.org", "endpoint"),
        ("gateway", "keys.yaml", "ports: { api: 8301 }", "no door in config"),
        ("gateway", "keys.yaml", "service: { ports: { dke: 443 } }", "ports has no such name"),
        ("gateway", "keys.yaml", "storeCopy: { claim: a }", "nothing to copy"),
        ("gateway", "keys.yaml", "config: '[transit] # [::]:8300'", "set stateClaim"),
    ],
)
def test_mistaken_values_are_refused(tmp_path: Path, chart: str, file: str, change: str, reason: str) -> None:
    (tmp_path / "values.yaml").write_text(re.sub(r"=\w{4}…", f"={'a' * 64}", documented(file)))
    (tmp_path / "change.yaml").write_text(change)
    helm = (program("helm"), "template", "a", CHARTS / f"quorate-{chart}", "--values=values.yaml")
    refused = run(*helm, "--values=change.yaml", cwd=tmp_path, check=False)
    assert refused.returncode != 0
    assert reason in refused.stderr.decode()


SIDECAR, CLAIM = "sidecar=true", "stateClaim=a"
LOCAL, DATABASE = "[transit]\nlisten = '127.0.0.1:1'\n", "'postgres://u@db:5432/q'"


@pytest.mark.parametrize(
    ("values", "config", "reason"),
    [
        (SIDECAR, LOCAL, None),
        (SIDECAR, "[transit]\nlisten = '[::]:1'", "revocations of tokens"),
        (SIDECAR, f"{LOCAL}kv_dir = '/state'", "transit.kv_dir must outlast"),
        (SIDECAR, "transit = { socket = 's', store = '/state/s' }", "transit.store must outlast"),
        (SIDECAR, '"\\u006bmip" . \'store\' = """\n/state/s"""', "kmip.store must outlast"),
        (SIDECAR, "'journal' = '/state/j'\n[api]", "journal must outlast"),
        (f"{SIDECAR},{CLAIM}", f"{LOCAL}kv_dir = '/state/../run/quorate-gateway'", "must outlast"),
        (f"{SIDECAR},{CLAIM}", f"{LOCAL}store = '../state/s'\ncreate_store = true", None),
        (CLAIM, "state = '/run/quorate-gateway'\n[transit]", "revocations of tokens"),
        (CLAIM, "kmip.store = '/state/s'", "set replicas to 1"),
        (f"{CLAIM},replicas=1", "kmip.store = '/state/s'", None),
        (f"{CLAIM},storeCopy.claim=b", "transit.store = '/state/s'", "only databases"),
        ("replicas=2", f"[kmip]\nstore = {DATABASE}\ncreate_store = true", "store create"),
        ("replicas=2", "kmip.store = 'postgres://u:hunter2@db/q'", "has a password"),
        ("replicas=2", "[kmip", "not TOML"),
    ],
)
def test_no_record_ends_with_its_pod(tmp_path: Path, values: str, config: str, reason: str | None) -> None:
    (tmp_path / "values.yaml").write_text(documented("keys.yaml"))
    (tmp_path / "config").write_text(f"# [::]:8300\n{config}")
    helm = (program("helm"), "template", "a", CHARTS / "quorate-gateway", "--values=values.yaml")
    result = run(*helm, "--set-file=config=config", f"--set={values}", cwd=tmp_path, check=reason is None)
    assert reason in result.stderr.decode() if reason else b"gateway.toml" in result.stdout


@pytest.mark.parametrize(
    ("chart", "file"),
    [("node", "node-1.yaml"), ("coordinator", "coordinator-1.yaml"), ("gateway", "keys.yaml")],
)
def test_platform_may_choose_the_user(tmp_path: Path, chart: str, file: str) -> None:
    (tmp_path / "values.yaml").write_text(re.sub(r"=\w{4}…", f"={'a' * 64}", documented(file)))
    nulls = ["podSecurityContext", "podAnnotations", *(["securityContext"] if chart == "gateway" else [])]
    helm = (program("helm"), "template", "a", CHARTS / f"quorate-{chart}", "--values=values.yaml")
    rendered = run(*helm, *(f"--set={name}=null" for name in nulls), cwd=tmp_path).stdout.decode()
    assert "runAsNonRoot: true" in rendered
    assert not re.search(r"\b(runAsUser|runAsGroup|fsGroup)\b", rendered)


@pytest.mark.parametrize("kind", ["node", "coordinator"])
def test_invited_pod_waits_with_a_temporary_folder(site: Site, kind: str) -> None:
    name, values = f"invited-{kind}", site.path / "invited.yaml"
    text = documented(f"{kind}-1.yaml")
    values.write_text(re.sub(r"(?m)^(founders|provider|homeJurisdiction|location):.*", "", text))
    site.plane.install(name, CHARTS / f"quorate-{kind}", f"--values={values}", "--set=invited=true")
    pod = site.plane.run_pod(name)
    server = pod.containers[0]
    eventually(lambda: f"{kind}-join INVITATION" in server.server.log())
    assert [path.name for path in pod.volumes["data"].iterdir()] == ["lost+found"]
    assert server.exec("mktemp").startswith(b"/tmp/")
    assert site.plane.get(f"services/{name}")["spec"]["publishNotReadyAddresses"]
    assert pod.stop() == [143]
