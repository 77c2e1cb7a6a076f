"""The Kubernetes plugin with a real kube-apiserver and etcd, and with grpcio for the edge cases."""

from __future__ import annotations

import importlib
import json
import secrets
import sys
from pathlib import Path
from types import ModuleType
from typing import Any

import grpc
import pytest
import yaml

from apiserver import ApiServer
from harness import (
    BIN,
    PATIENCE,
    ROOT,
    Cluster,
    Launcher,
    eventually,
    free_port,
    program,
    restart_under_load,
    run,
    write_secret,
)
from manual import section, steps

DEPLOY = ROOT / "deploy"


@pytest.fixture(scope="module")
def messages(tmp_path_factory: pytest.TempPathFactory) -> ModuleType:
    folder = tmp_path_factory.mktemp("kms2")
    source = ROOT / "proto/kubernetes/kms/v2"
    run(sys.executable, "-m", "grpc_tools.protoc", f"-I{source}", f"--python_out={folder}", "kms.proto")
    sys.path.append(str(folder))
    return importlib.import_module("kms_pb2")


class Plugin:
    def __init__(self, launch: Launcher, messages: ModuleType, key: str, *flags: str) -> None:
        self.messages = messages
        self.socket = launch.path / f"{secrets.token_hex(4)}.sock"
        options = (f"--socket={self.socket}", f"--key={key}", "--refresh-ms=200", *flags)
        self.server = launch.gateway("kms2", *options, endpoint=self.socket)

    def call(self, method: str, **fields: Any) -> Any:
        request = getattr(self.messages, f"{method}Request")(**fields).SerializeToString()
        # A channel of its own has no back-off left from calls that failed.
        options = [("grpc.default_authority", "localhost"), ("grpc.use_local_subchannel_pool", 1)]
        with grpc.insecure_channel(f"unix:{self.socket}", options) as channel:
            response = channel.unary_unary(f"/v2.KeyManagementService/{method}")(request, timeout=PATIENCE)
        return getattr(self.messages, f"{method}Response").FromString(response)

    def decrypt(self, encrypted: Any) -> bytes:
        return self.call("Decrypt", ciphertext=encrypted.ciphertext, key_id=encrypted.key_id).plaintext

    def await_health(self, text: str) -> None:
        eventually(lambda: text in self.call("Status").healthz)


class Kubernetes(ApiServer):
    """An API server with etcd, which encrypts as deploy/kubernetes/encryption-config.yaml says."""

    def __init__(self, launch: Launcher, plugin: Plugin) -> None:
        config = (DEPLOY / "kubernetes/encryption-config.yaml").read_text()
        config = config.replace("/run/quorate-kms2/kms2.sock", str(plugin.socket))
        path = write_secret(launch.path / "encryption.yaml", config)
        super().__init__(launch, f"--encryption-provider-config={path}")

    def create_secret(self, name: str) -> bytes:
        """Creates a Secret and returns the bytes that etcd stores for it."""
        secret = {"metadata": {"name": name}, "stringData": {"password": "hunter2"}}
        eventually(
            lambda: self.request("/api/v1/namespaces/default/secrets", secret).status_code in (201, 409)
        )
        return run("etcdctl", f"--endpoints={self.etcd}", "get", f"/registry/secrets/default/{name}").stdout

    def rewrite_secrets(self) -> None:
        """Replaces each Secret with itself, as `kubectl replace` does."""
        for secret in self.request("/api/v1/secrets").json()["items"]:
            path = "/api/v1/namespaces/{namespace}/secrets/{name}".format(**secret["metadata"])
            self.request(path, secret, "PUT").raise_for_status()

    def stored_versions(self) -> list[str]:
        """Returns the key versions that the manual's command finds in etcd."""
        [listing] = steps(section("gateways/kubernetes", "Rotation"))
        ids = run("bash", "-c", listing.command, env={"ETCDCTL_ENDPOINTS": self.etcd}).stdout.decode().split()
        return [key_id.rpartition(":")[2] for key_id in ids]

    def can_read(self, name: str) -> bool:
        secret = self.request(f"/api/v1/namespaces/default/secrets/{name}").json()
        return secret.get("data") == {"password": "aHVudGVyMg=="}


def manifests() -> list[Any]:
    """Returns the static pod and the chart's DaemonSet."""
    chart = run(program("helm"), "template", "a", DEPLOY / "helm/quorate-kms2", "--set=image=quorate:test")
    return [
        yaml.safe_load((DEPLOY / "kubernetes/kms2-static-pod.yaml").read_text()),
        yaml.safe_load(chart.stdout),
    ]


def test_apiserver_recovers_when_the_quorum_returns(
    cluster: Cluster, launch: Launcher, messages: ModuleType
) -> None:
    key = cluster.create_key("wrap")
    kubernetes = Kubernetes(launch, Plugin(launch, messages, key))
    stored = kubernetes.create_secret("old")
    assert b"k8s:enc:kms:v2:quorate:" in stored
    assert f":{key}:1".encode() in stored
    assert b"hunter2" not in stored
    # Until the API server has a new key id, it writes no unchanged Secret.
    kubernetes.rewrite_secrets()
    assert kubernetes.create_secret("old") == stored

    kubernetes.server.kill()
    cluster.refresh(key)
    cluster.rotate(key)
    with cluster.quorum_lost():
        kubernetes.server.start()
        eventually(lambda: "no quorum" in kubernetes.request("/readyz/kms-providers").text)
        assert not kubernetes.can_read("old")
    eventually(lambda: kubernetes.can_read("old"))
    assert f":{key}:2".encode() in kubernetes.create_secret("new")
    assert all(request["claims"]["kms2.uid"] for request in cluster.requests(key))
    assert kubernetes.stored_versions() == ["1", "2"]
    kubernetes.rewrite_secrets()
    assert kubernetes.stored_versions() == ["2"]
    assert kubernetes.can_read("old")

    # An API server is slow to start, so this one also validates the manifests.
    for group, manifest in zip(("api/v1", "apis/apps/v1"), manifests(), strict=True):
        path = (
            f"/{group}/namespaces/kube-system/{manifest['kind'].lower()}s?dryRun=All&fieldValidation=Strict"
        )
        response = kubernetes.request(path, manifest)
        assert response.ok, response.text
    # The API server has accepted the number as that of the class.
    assert manifests()[0]["spec"]["priority"] > 2_000_000_000


def test_key_id_follows_versions_not_epochs(cluster: Cluster, launch: Launcher, messages: ModuleType) -> None:
    key = cluster.create_key("wrap")
    plugin = Plugin(launch, messages, key)
    old = plugin.call("Encrypt", plaintext=b"seed")
    cluster.refresh(key)
    assert plugin.call("Encrypt", plaintext=b"seed").key_id == old.key_id
    cluster.rotate(key)
    eventually(lambda: plugin.call("Status").key_id == old.key_id[:-1] + "2")
    assert plugin.decrypt(old) == b"seed"
    assert Plugin(launch, messages, cluster.create_key()).decrypt(old) == b"seed"

    def round_trip() -> None:
        seed = secrets.token_bytes()
        assert plugin.decrypt(plugin.call("Encrypt", plaintext=seed)) == seed

    restart_under_load(plugin.server, round_trip)


def test_wrapping_plugin_refuses_forgeable_seeds(
    cluster: Cluster, launch: Launcher, messages: ModuleType
) -> None:
    public, wrapping = cluster.create_key(), cluster.create_key("wrap")
    seed = Plugin(launch, messages, public).call("Encrypt", plaintext=b"seed")
    with pytest.raises(grpc.RpcError, match=f"add --old-key {public}"):
        Plugin(launch, messages, wrapping).decrypt(seed)
    assert Plugin(launch, messages, wrapping, f"--old-key={public}").decrypt(seed) == b"seed"


@pytest.mark.large
def test_namesake_after_a_recovery_has_its_own_id(tmp_path: Path, messages: ModuleType) -> None:
    cluster = Cluster(tmp_path / "cluster")
    launch = Launcher(cluster, tmp_path)
    try:
        cluster.start()
        cluster.operator("key", "create", "gone", "--purpose=decrypt", "--client=client", "--quick-deletion")
        gone, saved = (Plugin(launch, messages, key) for key in ("gone", cluster.create_key()))
        gone_id, saved_id = (plugin.call("Encrypt", plaintext=b"seed").key_id for plugin in (gone, saved))
        cluster.operator("key", "schedule-deletion", "gone", "--after=1s", "--yes")
        listing = ("--output=json", "key", "list", "--prefix=gone")
        eventually(lambda: json.loads(cluster.operator(*listing))[0]["state"] == "destroyed")
        cluster.rescue()
        cluster.create_key(name="gone")
        gone.await_health("ok")
        new = gone.call("Encrypt", plaintext=b"seed")
        assert gone.call("Status").key_id == new.key_id != gone_id
        assert gone.decrypt(new) == b"seed"
        # An earlier release has stored such seeds under the shorter id.
        assert gone.call("Decrypt", ciphertext=new.ciphertext, key_id=gone_id).plaintext == b"seed"
        assert saved.call("Encrypt", plaintext=b"seed").key_id == saved_id
    finally:
        launch.close()
        cluster.kill()


def test_status_names_each_problem(cluster: Cluster, launch: Launcher, messages: ModuleType) -> None:
    with cluster.unreachable():
        plugin = Plugin(launch, messages, "late")
        assert plugin.call("Status").healthz != "ok"
    plugin.await_health("no key late")
    cluster.create_key("wrap", "late")
    eventually(lambda: plugin.call("Status").healthz == "ok")
    with cluster.quorum_lost():
        plugin.await_health("no quorum")
    with cluster.grant_withdrawn("late"):
        plugin.await_health("grant")
    cluster.operator("key", "disable", "late")
    plugin.await_health("disabled")
    assert cluster.requests("late") == []


def test_retired_versions_open_no_seed(cluster: Cluster, launch: Launcher, messages: ModuleType) -> None:
    key = cluster.create_key("decrypt")
    plugin = Plugin(launch, messages, key)
    old = plugin.call("Encrypt", plaintext=b"seed")
    assert plugin.decrypt(old) == b"seed"
    cluster.rotate(key)
    cluster.operator("key", "disable", key, "--version=1")
    with pytest.raises(grpc.RpcError, match="disabled"):
        plugin.decrypt(old)
    eventually(lambda: plugin.call("Status").key_id == old.key_id[:-1] + "2")
    new = plugin.call("Encrypt", plaintext=b"seed")

    cluster.operator("key", "schedule-deletion", key, "--yes")
    for call in (lambda: plugin.decrypt(new), lambda: plugin.call("Encrypt", plaintext=b"seed")):
        with pytest.raises(grpc.RpcError, match=r"delet|disabled"):
            call()
    # An API server goes on writing under its seed for as long as the status has the id.
    eventually(lambda: plugin.call("Status").key_id == "")


def test_unreadable_seed_is_never_returned(cluster: Cluster, launch: Launcher, messages: ModuleType) -> None:
    key = cluster.create_key("decrypt")
    cluster.grant(key, "--context=app=other")
    with pytest.raises(grpc.RpcError, match="PERMISSION_DENIED"):
        Plugin(launch, messages, key).call("Encrypt", plaintext=b"seed")


def test_limits_hold_with_the_longest_name(cluster: Cluster, launch: Launcher, messages: ModuleType) -> None:
    key = cluster.create_key("decrypt", "kms2".ljust(128, "k"))
    plugin = Plugin(launch, messages, key)
    largest = plugin.call("Encrypt", plaintext=bytes(512))
    assert len(largest.ciphertext) <= 1024
    context = "--context=protocol=kubernetes-kms-v2"
    assert cluster.client("decrypt", context, stdin=largest.ciphertext) == bytes(512)
    foreign = cluster.client("encrypt", "--key", key, stdin=b"not a seed")
    for method, fields in (
        ("Encrypt", {"plaintext": b""}),
        ("Encrypt", {"plaintext": bytes(513)}),
        ("Decrypt", {"ciphertext": largest.ciphertext, "key_id": "another"}),
        *(("Decrypt", {"ciphertext": c, "key_id": largest.key_id}) for c in (b"", bytes(1025), foreign)),
    ):
        with pytest.raises(grpc.RpcError, match="INVALID_ARGUMENT"):
            plugin.call(method, **fields)


def test_shipped_command_lines_start(cluster: Cluster, launch: Launcher) -> None:
    pod, daemon_set = manifests()
    commands = [spec["spec"]["containers"][0]["command"] for spec in (pod, daemon_set["spec"]["template"])]
    unit = (DEPLOY / "systemd/quorate-kms2.service").read_text()
    commands.append(unit.split("ExecStart=")[1].splitlines()[0].split())
    for command in commands:
        text = json.dumps(command[1:]).replace(":7490", f":{free_port()}")
        text = text.replace("/var/lib/quorate-kms2", str(cluster.home))
        arguments = json.loads(text.replace("/run/quorate-kms2", str(launch.path)))
        server = launch.server(BIN / "quorate-gateway", *arguments, endpoint=launch.path / "kms2.sock")
        assert server.stop() == 0
