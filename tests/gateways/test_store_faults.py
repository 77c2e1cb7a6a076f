"""A store under switchovers, locks, failing disks, and replicas that differ."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import requests

from harness import BIN, Argument, Cluster, Launcher, eventually, free_port, program, run
from postgres import Postgres, running_postgres
from stall import overtaken
from transit_client import TOKEN, Transit, start_gateway


@pytest.fixture(scope="module")
def key(cluster: Cluster) -> str:
    return cluster.create_key("wrap")


def start(launch: Launcher, store: Argument, key: str, *flags: str) -> Transit:
    return start_gateway(
        launch, "--store", store, "--create-store", "--kv-key", key, "--state", launch.path, *flags
    )


def is_ready(transit: Transit) -> bool:
    return transit.request("GET", "/sys/health").ok


def read(transit: Transit) -> str | int:
    response = transit.request("GET", "/kv/a")
    return response.json()["data"]["value"] if response.ok else response.status_code


def test_gateway_leaves_a_read_only_former_primary(launch: Launcher, key: str) -> None:
    with running_postgres() as old:
        database = old.create_database()
        strict = start(launch, old.url(database), key)
        strict.write("/kv/a", value="old")
        with old.clone() as new:
            both = start(launch, new.url(database).replace("@", f"@127.0.0.1:{old.port},"), key)
            assert read(both) == "old"
            old.configure("default_transaction_read_only", "on")
            start(launch, new.url(database), key).write("/kv/a", value="new")
            assert (read(both), read(strict)) == ("new", 503)
            eventually(lambda: "target_session_attrs=any" in strict.request("GET", "/kv/a").text)
            both.write("/kv/a", value="newer")
            eventually(lambda: is_ready(both) and not is_ready(strict))
        assert "the server is read-only" in both.request("GET", "/kv/a").text


@pytest.mark.large
def test_each_host_gets_its_whole_connect_timeout(launch: Launcher, postgres: Postgres, key: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        url = postgres.url(postgres.create_database()).replace("@", f"@127.0.0.1:{frozen.getsockname()[1]},")
        transit = start(launch, url + "&connect_timeout=11", key)
        transit.write("/kv/a", value="reached")
        assert read(transit) == "reached"


@pytest.mark.parametrize("calls", [40, pytest.param(1000, marks=pytest.mark.large)])
def test_abandoned_requests_keep_to_eight_connections(
    launch: Launcher, postgres: Postgres, key: str, calls: int
) -> None:
    database = postgres.create_database()
    # Without TLS and a password, a new connection is open before its caller gives up.
    transit = start(launch, f"postgres://quorate@/{database}?host={postgres.path}&port={postgres.port}", key)
    transit.write("/kv/a", value="kept")

    def give_up(_: int) -> None:
        with contextlib.suppress(requests.Timeout):
            requests.get(f"{transit.url}/v1/kv/a", headers={"X-Vault-Token": TOKEN}, timeout=0.2)

    query = f"SELECT count(*) FROM pg_stat_activity WHERE datname = '{database}' AND wait_event_type = 'Lock'"
    with postgres.session(database, "LOCK TABLE quorate_records"), ThreadPoolExecutor(8) as pool:
        list(pool.map(give_up, range(calls)))
        assert eventually(lambda: int(postgres.sql("postgres", query)) or False) <= 8
    assert read(transit) == "kept"


def test_replicas_share_a_role_s_connection_limit(launch: Launcher, postgres: Postgres, key: str) -> None:
    database = postgres.create_database()
    role = f"limited_{database}"
    postgres.sql("postgres", f"CREATE ROLE {role} LOGIN CONNECTION LIMIT 3 IN ROLE quorate")
    url = f"postgres://{role}@/{database}?host={postgres.path}&port={postgres.port}"
    first = start(launch, url, key)
    first.write("/kv/a", value="kept")
    with ThreadPoolExecutor(16) as pool:
        # The lock keeps each connection busy until the server has refused another.
        with postgres.session(database, "LOCK TABLE quorate_records"):
            reads = pool.map(read, [first] * 16)
            refusal = f'too many connections for role "{role}"'
            eventually(lambda: refusal in (postgres.path / "log").read_text())
        assert set(reads) == {"kept"}
        # The first replica has all three connections now, and none of them becomes idle.
        done = threading.Event()

        def keep_reading() -> None:
            while not done.is_set():
                assert read(first) == "kept"

        readers = [pool.submit(keep_reading) for _ in range(8)]
        try:
            second = start(launch, url, key)
            assert set(pool.map(read, [second] * 32)) == {"kept"}
        finally:
            done.set()
        for reader in readers:
            reader.result()


def test_commits_wait_for_synchronous_standbys(launch: Launcher, postgres: Postgres, key: str) -> None:
    database = postgres.create_database()
    url = postgres.url(database)
    start(launch, url, key).write("/kv/a", value="first")
    postgres.sql(
        database, "ALTER TABLE quorate_records ADD level text DEFAULT current_setting('synchronous_commit')"
    )
    for given, used in {"local": "on", "remote_write": "on", "remote_apply": "remote_apply"}.items():
        start(launch, f"{url}&options=-csynchronous_commit%3D{given}", key).write(f"/kv/{given}", value="x")
        assert (
            postgres.sql(database, f"SELECT level FROM quorate_records WHERE name = '{given}.qrt'")
            == used + "\n"
        )


@pytest.mark.parametrize("is_folder", [True, False])
def test_replica_with_another_key_splits_nothing(
    cluster: Cluster, launch: Launcher, postgres: Postgres, key: str, is_folder: bool
) -> None:
    store = launch.path / "store" if is_folder else postgres.url(postgres.create_database())
    guard = () if is_folder else ("--store-key", key)
    replicas = [start(launch, store, own, *guard) for own in (key, cluster.create_key("wrap"))]
    with ThreadPoolExecutor(2) as pool:
        writes = list(pool.map(lambda replica: replica.request("PUT", "/kv/a", {"value": "x"}).ok, replicas))
    assert sorted(writes) == [False, True]
    winner, loser = replicas if writes[0] else reversed(replicas)
    eventually(lambda: is_ready(winner) and not is_ready(loser))
    assert "give every replica the same" in loser.request("PUT", "/kv/b", {"value": "y"}).text
    assert read(winner) == "x"


def test_marker_of_a_misread_url_still_counts(launch: Launcher, postgres: Postgres, key: str) -> None:
    database = postgres.create_database()
    unused = free_port()
    # 0.1.2 overlooked the option `port`, and had its store at the URL's own port.
    place = f"postgres://127.0.0.1:{unused}/{database}"
    marker = launch.path / "stores" / hashlib.sha256(place.encode()).hexdigest()[:16]
    marker.parent.mkdir()
    marker.write_text(json.dumps({"format": 1, "place": place, "id": "0" * 32, "revision": 1}))
    url = postgres.url(database).replace(f":{postgres.port}/", f":{unused}/") + f"&port={postgres.port}"
    assert "has lost its store" in start(launch, url, key).request("GET", "/kv/a").text


def test_stalled_copy_replaces_no_newer_one(
    cluster: Cluster, launch: Launcher, postgres: Postgres, key: str
) -> None:
    url, backup = postgres.url(postgres.create_database()), launch.path / "backup"
    transit = start(launch, url, key)
    transit.write("/kv/a", value="old")
    copy = (BIN / "quorate-gateway", "store", "copy", url, "--to", backup, "--store-key", key)
    with overtaken(backup, "is newer than the store", *copy, "--home", cluster.home):
        transit.write("/kv/a", value="new")
        run(*copy, "--home", cluster.home)


@pytest.mark.large
@pytest.mark.skipif(os.geteuid() != 0, reason="only root sees the files of a hardened process")
def test_copy_fails_with_its_flush(cluster: Cluster, launch: Launcher, key: str) -> None:
    source, target = launch.path / "store", launch.path / "copy"
    start(launch, source, key).write("/kv/a", value="x")
    failing = (program("strace"), "-f", "-o/dev/null", "-P", target / "a.qrt", "-einject=fsync:error=EIO")
    command = (BIN / "quorate-gateway", "store", "copy", source, f"--to={target}/", "--home", cluster.home)
    assert b"a.qrt: Input/output error" in run(*failing, *command, check=False).stderr
    assert json.loads((target / "quorate-store").read_text())["is_partial"]
