"""Version 2 of the key/value engine, beside OpenBao's."""

from __future__ import annotations

import json
import re
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
import requests

from harness import PATIENCE, Cluster, Launcher, eventually, free_port, program, run
from transit_client import ROLE, TOKEN, Transit, start_gateway

DATA, METADATA = "/team/secret/data/app/config", "/team/secret/metadata/app/config"
STEPS: list[tuple[str, str, Any]] = [
    ("PUT", "/sys/mounts/team/secret", {"type": "kv", "options": {"version": "2"}}),
    ("PUT", "/sys/mounts/team", {"type": "kv"}),
    ("GET", DATA, None),
    ("PUT", DATA, {"a": "no data field"}),
    ("PUT", DATA, {"data": {"a": "1", "nested": {"b": 2, "c": 3}}, "options": {"cas": 0}}),
    ("PUT", DATA, {"data": {"a": "2"}, "options": {"cas": 0}}),
    ("PATCH", DATA, {"data": {"a": None, "nested": {"b": 4}}}),
    ("PATCH", "/team/secret/data/absent", {"data": {"a": "1"}}),
    ("GET", DATA, None),
    ("GET", DATA + "?version=1", None),
    ("GET", DATA + "?version=3", None),
    ("DELETE", DATA, None),
    ("GET", DATA, None),
    ("PUT", "/team/secret/undelete/app/config", {"versions": [2]}),
    ("PUT", "/team/secret/destroy/app/config", {"versions": ["1"]}),
    ("PUT", "/team/secret/undelete/app/config", {"versions": [1]}),
    ("PUT", "/team/secret/delete/app/config", {}),
    ("GET", DATA + "?version=1", None),
    ("PUT", METADATA, {"max_versions": 2, "cas_required": True, "custom_metadata": {"a": "b", "c": "d"}}),
    ("PATCH", METADATA, {"custom_metadata": {"a": None, "e": "f"}}),
    ("PUT", DATA, {"data": {"a": "3"}}),
    ("PUT", DATA, {"data": {"a": "3"}, "options": {"cas": 2}}),
    ("GET", METADATA, None),
    ("PUT", "/team/secret/config", {"max_versions": 5}),
    ("GET", "/team/secret/config", None),
    ("LIST", "/team/secret/metadata", None),
    ("GET", "/team/secret/metadata/app/?list=true", None),
    ("PUT", "/team/secret/data/ada%40example.org/db%3A5432", {"data": {"a": "1"}}),
    ("LIST", "/team/secret/metadata/ada@example.org", None),
    ("DELETE", "/team/secret/metadata/ada@example.org/db:5432", None),
    ("DELETE", METADATA, None),
    ("GET", METADATA, None),
    ("LIST", "/team/secret/metadata", None),
    ("DELETE", "/sys/mounts/team/secret", None),
    ("GET", DATA, None),
]


@pytest.fixture(scope="module")
def key(cluster: Cluster) -> str:
    return cluster.create_key("wrap")


@pytest.fixture(scope="module")
def transit(cluster: Cluster, module_launch: Launcher, key: str) -> Transit:
    store = ("--store", module_launch.path / "store", "--create-store", "--kv-key", key)
    managed = ("--key-prefix", cluster.give_mandate(), "--key-manager=transit.token=crm")
    return start_gateway(module_launch, *store, *managed)


def outcome(server: Transit, method: str, path: str, body: Any) -> tuple[int, Any]:
    """Returns status and data, without times and without OpenBao's check-and-set of metadata."""
    headers = {"X-Vault-Token": TOKEN, "Content-Type": "application/merge-patch+json"}
    response = requests.request(
        method, f"{server.url}/v1{path}", json=body, headers=headers, timeout=PATIENCE
    )
    text = re.sub(r"\d{4}-\d\d-\d\dT[\d:.]+Z", "TIME", response.text or "{}")
    data = json.loads(text).get("data") or {}
    return response.status_code, {name: data[name] for name in data if "metadata_" not in name}


def test_version_2_answers_as_openbao(launch: Launcher, transit: Transit) -> None:
    port = free_port()
    options = ("-dev-no-store-token", f"-dev-root-token-id={TOKEN}", f"-dev-listen-address=127.0.0.1:{port}")
    bao = Transit(launch.server(program("bao"), "server", "-dev", *options, endpoint=port))
    eventually(lambda: bao.request("LIST", "/secret/metadata").json() == {"errors": []})
    for step in STEPS:
        assert outcome(transit, *step) == outcome(bao, *step), step
        # OpenBao prepares a new mount in the background.
        eventually(lambda: "upgrad" not in bao.request("GET", "/team/secret/config").text.lower())


def test_bao_finds_each_mounts_version(transit: Transit) -> None:
    def bao(*arguments: str) -> bytes:
        return run(program("bao"), *arguments, env=transit.env).stdout

    bao("secrets", "enable", "-path=new", "kv-v2")
    bao("secrets", "enable", "-path=old", "kv")
    for mount in ("new", "old", "kv"):
        bao("kv", "put", f"{mount}/db", f"password={mount}")
    assert [bao("kv", "get", "-field=password", f"{mount}/db") for mount in ("new", "old")] == [
        b"new",
        b"old",
    ]
    assert transit.request("LIST", "/kv").json()["data"]["keys"] == ["db"]
    assert transit.request("GET", "/sys/mounts/new/tune").json()["options"] == {"version": "2"}
    assert {"new/", "old/", "kv/", "transit/"} <= set(transit.request("GET", "/sys/mounts").json()["data"])


def test_no_secret_goes_without_the_quorum(cluster: Cluster, transit: Transit, key: str) -> None:
    transit.write("/sys/mounts/kept", type="kv-v2")
    transit.write("/kept/data/a", data={"b": "c"})
    changes = [("DELETE", "data"), ("DELETE", "metadata"), ("PUT", "destroy"), ("PUT", "metadata")]
    with cluster.grant_withdrawn(key):
        for method, action in changes:
            assert transit.request(method, f"/kept/{action}/a", {"versions": [1]}).status_code == 403
    # Castellan takes a 400 for a success.
    freeze = json.loads(cluster.operator("--output=json", "freeze", "key", key, "--reason=test"))
    assert transit.request("PUT", "/kept/data/new", {"data": {"b": "c"}}).status_code == 403
    cluster.operator("freeze", "lift", freeze["order"])
    assert "secrets and their metadata first" in transit.request("DELETE", "/sys/mounts/kept").text
    assert "already in use" in transit.request("PUT", "/sys/mounts/kept/inner", {"type": "transit"}).text
    role = transit.request("PUT", "/auth/approle/login", ROLE, "").json()["auth"]["client_token"]
    for path in ("/sys/mounts/mine", "/sys/mounts/kept/tune", "/kept/config"):
        assert transit.request("PUT", path, {"type": "kv", "max_versions": 1}, role).status_code == 403
    assert transit.request("GET", "/kept/data/a", token=role).json()["data"]["data"] == {"b": "c"}


def test_deletion_holds_beside_writes(transit: Transit) -> None:
    transit.write("/sys/mounts/raced", type="kv-v2")
    for name in range(8):
        transit.write(f"/raced/data/{name}", data={"key": "leaked"})
        write = ("PUT", f"/raced/data/{name}", {"data": {"key": "new"}})
        with ThreadPoolExecutor(3) as pool:
            calls = [write, write, ("DELETE", f"/raced/metadata/{name}", None)]
            assert all(pool.map(lambda call: transit.request(*call).ok, calls))
        assert "leaked" not in transit.request("GET", f"/raced/data/{name}?version=1").text
