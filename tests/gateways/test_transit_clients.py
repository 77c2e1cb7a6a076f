"""Transit with OpenTofu, and with the requests of clients that no distribution packages.

Those requests follow `internal/keystore/vault` of minio/kes and `pkg/vault` of
FalcoSuessgott/vault-kubernetes-kms.
"""

from __future__ import annotations

import json
import shutil

import hvac
import pytest

from harness import Cluster, Launcher, eventually, program, run
from manual import blocks, section, steps
from transit_client import ROLE, TOKEN, b64, start_gateway

TOFU = """
terraform {
  encryption {
    key_provider "openbao" "quorum" {
      address  = "%s"
      token    = "%s"
      key_name = "%s"
    }
    method "aes_gcm" "quorum" { keys = key_provider.openbao.quorum }
    state { method = method.aes_gcm.quorum }
  }
}
output "password" { value = "correct horse" }
"""


def test_opentofu_encrypts_its_state(cluster: Cluster, launch: Launcher) -> None:
    key = cluster.create_key("wrap")
    transit = start_gateway(launch)
    (launch.path / "main.tf").write_text(TOFU % (transit.url, TOKEN, key))

    def tofu(*arguments: str) -> bytes:
        return run(program("tofu"), *arguments, "-no-color", cwd=launch.path, env=transit.env).stdout

    tofu("apply", "-auto-approve")
    assert "correct horse" not in (launch.path / "terraform.tfstate").read_text()
    for obstacle, text in ((cluster.quorum_lost(), r"no\s+quorum"), (cluster.grant_withdrawn(key), "denied")):
        with obstacle, pytest.raises(RuntimeError, match=text):
            tofu("output")
    cluster.refresh(key)
    cluster.rotate(key)
    assert b"correct horse" in tofu("output")
    rotation = section("gateways/opentofu", "Key rotation")
    (launch.path / "marker.tf").write_text(blocks(rotation, "hcl")[0])
    eventually(lambda: transit.write(f"encrypt/{key}", plaintext="")["key_version"] == 2)
    tofu(*steps(rotation)[0].command.split()[1:], "-auto-approve")
    cluster.operator("key", "disable", key, "--version=1")
    assert b"correct horse" in tofu("output")


def test_requests_of_the_kubernetes_plugin(cluster: Cluster, launch: Launcher) -> None:
    key = cluster.create_key("wrap")
    transit = start_gateway(launch)
    token = transit.request("PUT", "/auth/approle/login", ROLE, "").json()["auth"]["client_token"]
    lease = transit.request("GET", "/auth/token/lookup-self", token=token).json()["data"]
    assert lease["creation_ttl"] / 2 < lease["ttl"] <= lease["creation_ttl"]
    renewed = transit.request("PUT", "/auth/token/renew-self", {"increment": 3600}, token).json()["auth"]
    assert renewed["lease_duration"] == 3600
    sealed = transit.request("PUT", f"encrypt/{key}", {"plaintext": b64(b"seed")}, token).json()["data"]
    cluster.rotate(key)
    described = transit.request("GET", f"keys/{key}", token=token).json()["data"]
    assert described["latest_version"] == 2 and described["keys"][str(sealed["key_version"])] > 0
    opened = transit.request("PUT", f"decrypt/{key}", {"ciphertext": sealed["ciphertext"]}, token)
    assert opened.json()["data"]["plaintext"] == b64(b"seed")


def test_requests_of_minio_kes(cluster: Cluster, launch: Launcher) -> None:
    key = cluster.create_key("wrap")
    folder = launch.path / "kv"
    folder.mkdir()
    transit = start_gateway(launch, "--kv-dir", folder, "--kv-key", key)
    token = transit.request("PUT", "/auth/approle/login", ROLE, "").json()["auth"]["client_token"]
    assert transit.request("GET", "/sys/health?sealedcode=299&uninitcode=299").json()["sealed"] is False
    path = "/kv/minio/My_key-1"
    secret = {"My_key-1": '{"bytes": "correct horse"}'}

    def status(method: str, body: object = None) -> int:
        return transit.request(method, path, body, token).status_code

    assert [status("GET"), status("PUT", secret)] == [404, 204]
    # For KES, 404 would mean that it may create the key anew.
    for obstacle, refusal in ((cluster.quorum_lost(), 503), (cluster.grant_withdrawn(key), 403)):
        with obstacle:
            assert [status("GET"), status("PUT", {"a": "b"}), status("DELETE")] == [refusal] * 3
    cluster.rotate(key)
    transit.server.kill()
    transit.server.start()
    assert transit.request("GET", path, token=token).json()["data"] == secret
    assert transit.request("LIST", "/kv/minio?list=true", token=token).json()["data"]["keys"] == ["My_key-1"]
    assert [status("DELETE"), status("GET"), status("DELETE")] == [204, 404, 204]
    shutil.rmtree(folder)
    assert status("GET") == 500


def test_companions_from_macos_are_no_secrets(cluster: Cluster, launch: Launcher) -> None:
    transit = start_gateway(launch, "--kv-dir", launch.path, "--kv-key", cluster.create_key("wrap"))
    transit.write("/kv/._real", a="b")
    (launch.path / "._db.qrt").write_bytes(b"\0\x05\x16\x07\0\x02\0\0Mac OS X")
    assert hvac.Client(transit.url, TOKEN).secrets.kv.v1.list_secrets("", "kv")["data"]["keys"] == ["._real"]


def test_secrets_are_bound_to_path_and_key(cluster: Cluster, launch: Launcher) -> None:
    transit = start_gateway(launch, "--kv-dir", launch.path, "--kv-key", cluster.create_key("wrap"))
    run(program("bao"), "kv", "put", "kv/team/db", "password=hunter2", env=transit.env)
    engine = hvac.Client(transit.url, TOKEN).secrets.kv.v1
    assert engine.list_secrets("", "kv")["data"]["keys"] == ["team/"]
    file = launch.path / "team+db.qrt"
    stored = cluster.client("decrypt", "--context=quorate.kv=team/db", stdin=file.read_bytes())
    assert json.loads(stored) == engine.read_secret("team/db", "kv")["data"] == {"password": "hunter2"}
    root = hvac.Client(transit.url, TOKEN, namespace="root").secrets.kv.v1
    assert root.read_secret("team/db", "kv")["data"] == {"password": "hunter2"}
    with pytest.raises(hvac.exceptions.InvalidRequest, match="no namespaces"):
        hvac.Client(transit.url, TOKEN, namespace="other").secrets.kv.v1.read_secret("team/db", "kv")

    shutil.copy(file, launch.path / "moved.qrt")
    assert transit.request("GET", "/kv/moved").status_code == 400
    encrypt = ("encrypt", "--key", cluster.create_key(), "--context=quorate.kv=team/db")
    file.write_bytes(cluster.client(*encrypt, stdin=stored))
    assert "not encrypted with --kv-key" in transit.request("GET", "/kv/team/db").text
    assert transit.request("PUT", "/kv/team%0Adb", {"a": "b"}).status_code == 400
    assert transit.request("GET", "/kv/team+db").status_code == 404
    assert transit.request("PUT", "/kv/large", {"a": "b" * 65536}).status_code == 413


def test_orders_take_the_route_of_the_gateway(cluster: Cluster, launch: Launcher) -> None:
    key = cluster.create_key("wrap")
    orders = launch.path / "orders"
    direct = start_gateway(launch, "--orders-dir", orders, "--direct")
    with cluster.nodes_stopped(1):
        cluster.coordinator.stop()
        try:
            files = [direct.order(path) for path in (f"keys/{key}/rotate", "keys/asked-directly")]
        finally:
            cluster.coordinator.start()
    for file in files:
        cluster.propose("order", "sign", "--yes", orders / file)
        cluster.operator("order", "submit", orders / file)
    assert direct.request("GET", f"keys/{key}").json()["data"]["latest_version"] == 2
    assert direct.write("encrypt/asked-directly", plaintext="YQ==")["key_version"] == 1
