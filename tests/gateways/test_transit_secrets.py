"""Version 2 of the key/value engine, beside OpenBao's."""

from __future__ import annotations

import json
import re
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import quote

import pytest
import requests

from harness import PATIENCE, Cluster, Launcher, eventually, free_port, program, run
from transit_client import MANAGER, ROLE, TOKEN, Transit, enable_versions, start_gateway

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
    managed = ("--key-prefix", cluster.give_mandate(), MANAGER)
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


def test_values_return_as_written(transit: Transit) -> None:
    numbers = "[123456789012345678901234567890,0.1000000000000000055511,1.10,1E3,-0,[],{},null]"
    secret = f'{{"n":{numbers},"s":"\\"],:1.0\\\\"}}'
    transit.write("/sys/mounts/exact1", type="kv")
    enable_versions(transit, "exact2")
    assert transit.request("GET", "/sys/mounts/exact1").json()["options"] is None
    assert transit.request("PUT", "/exact1/a", secret).ok
    assert transit.request("PUT", "/exact2/data/a", f'{{ "d\\u0061ta" :\r\n{secret} }}').ok
    assert secret in transit.request("GET", "/exact1/a").text
    assert transit.request("PATCH", "/exact2/data/a", '{"data": {"t": 2.50 }}').ok
    assert secret[:-1] + ',"t":2.50}' in transit.request("GET", "/exact2/data/a").text


def test_paths_stay_apart_and_page(transit: Transit) -> None:
    transit.write("/sys/mounts/paths", type="kv")
    names = sorted(["a+b", "a b", "a%2Bb", "a%2Fb", "a=b", "grün?#;\\", "鍵" * 66])
    for name in names:
        transit.write(f"/paths/{quote(name)}", name=name)
    for before, name in zip(["", *names], names, strict=False):
        assert transit.request("GET", f"/paths/{quote(name)}").json()["data"] == {"name": name}
        assert transit.request("LIST", f"/paths?limit=1&after={quote(before)}").json()["data"]["keys"] == [
            name
        ]
    for path in ("%FF", "%00", "=" * 67):
        assert transit.request("PUT", f"/paths/{path}", {"a": "b"}).status_code == 400


def test_version_1_refuses_a_deletion_that_would_keep_the_secret(launch: Launcher, key: str) -> None:
    transit = start_gateway(launch, "--store", launch.path / "store", "--create-store", "--kv-key", key)
    deletions = (
        ("DELETE", "/kv/metadata/team/a", None),
        ("PUT", "/kv/delete/team/a", {"versions": [1]}),
        ("POST", "/kv/destroy/team/a", {"versions": [1]}),
    )
    # The second time, a record lies at the path of the metadata too.
    for path, body in (("data", {"data": {"a": "b"}}), ("metadata", {"max_versions": 3})):
        assert transit.request("PUT", f"/kv/{path}/team/a", body).ok
        for call in deletions:
            refused = transit.request(*call)
            assert refused.status_code == 400 and "DELETE to data/team/a" in refused.text, call
    assert transit.request("LIST", "/kv").json()["data"]["keys"] == ["data/", "metadata/"]
    for path in ("data", "metadata"):
        assert transit.request("DELETE", f"/kv/{path}/team/a").status_code == 204
        assert transit.request("GET", f"/kv/{path}/team/a").status_code == 404


def test_kv_warns_until_it_has_version_2(launch: Launcher, key: str) -> None:
    store = ("--store", launch.path / "store", "--create-store", "--kv-key", key)
    transit, replica = start_gateway(launch, *store, MANAGER), start_gateway(launch, *store)
    unnamed = replica.request("PUT", "/sys/mounts/secret", {"type": "kv-v2"})
    assert unnamed.status_code == 403 and "--key-manager" in unnamed.text
    first = {"data": {"a": "b"}, "options": {"cas": 0}}
    for call in (
        ("PUT", "/kv/data/a", first),
        ("GET", "/kv/data/a"),
        ("PUT", "/kv/metadata/a", {"cas_required": True}),
    ):
        assert "shape of key/value version 2" in transit.request(*call).json()["warnings"][0]
    eventually(lambda: "shape of key/value version 2" in transit.server.log())
    # A program for version 1 may use these names too, and gets what it asks for.
    for call in (
        *(("DELETE", f"/kv/{folder}/a") for folder in ("destroy", "data", "metadata", "metadata")),
        ("PUT", "/kv/data/b", {"data": {"a": "b"}}),
        ("PUT", "/kv/config", {"max_versions": 3}),
        ("PUT", "/kv/delete/c", {"versions": [1]}),
        *(("DELETE", f"/kv/{path}") for path in ("data/b", "config", "delete/c")),
    ):
        assert transit.request(*call).status_code == 204, call
    assert transit.request("PUT", "/kv/data/a=b", {"data": "plain"}).status_code == 204
    assert "move its secrets" in transit.request("PUT", "/sys/mounts/kv", {"type": "kv-v2"}).text
    assert transit.request("DELETE", "/kv/data/a=b").status_code == 204
    for route in ("kv", "kv/tune"):
        transit.write(f"/sys/mounts/{route}", type="kv", options={"version": "2"})
        assert replica.request("GET", "/sys/mounts").json()["kv/"]["options"] == {"version": "2"}
        assert [replica.request("PUT", "/kv/data/a", first).status_code for _ in range(2)] == [200, 400]
        assert replica.request("DELETE", "/kv/metadata/a").status_code == 204
        assert transit.request("GET", "/kv/data/a").status_code == 404
        assert transit.request("DELETE", "/sys/mounts/kv").ok
