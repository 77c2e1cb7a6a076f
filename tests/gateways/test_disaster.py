"""Replicas behind HAProxy while they and their database are killed, and after the loss of everything."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest
from pymongo.errors import EncryptionError

from applications import MariaDb, MongoDb
from balanced import Balanced
from harness import BIN, Argument, Cluster, Launcher, eventually, run
from insured import InsuredCluster
from postgres import Postgres, running_postgres
from store_load import Caller, Load, Objects, Outage, Secrets, Tokens, Versions

TEXT = "the quarterly figures"

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


@pytest.fixture
def insured() -> Iterator[tuple[InsuredCluster, Launcher, Postgres]]:
    """A cluster and a database server that a test may wipe."""
    with tempfile.TemporaryDirectory(prefix="quorate-") as folder, running_postgres() as postgres:
        cluster = InsuredCluster(Path(folder, "cluster"))
        launch = Launcher(cluster, Path(folder))
        try:
            cluster.start()
            yield cluster, launch, postgres
        finally:
            launch.close()
            cluster.kill()


@pytest.mark.large
def test_killed_replicas_and_database_lose_nothing(launch: Launcher, postgres: Postgres) -> None:
    keys = launch.cluster.create_key("wrap"), launch.cluster.create_key("derive")
    gateways = start_gateways(launch, postgres.url(postgres.create_database()), *keys)
    check_all(gateways, kill_under_load(gateways, postgres, rounds=2))


@pytest.mark.large
def test_applications_outlive_the_loss_of_everything(
    insured: tuple[InsuredCluster, Launcher, Postgres],
) -> None:
    cluster, launch, postgres = insured
    cluster.start_backups()
    for name, purpose in (("store", "wrap"), ("kmip", "derive")):
        cluster.order("key", "create", name, f"--purpose={purpose}", "--client=client")
    cluster.nodes[2].kill()
    url, copy = postgres.url(postgres.create_database("quorate")), launch.path / "gateway.store"
    gateways = start_gateways(launch, url, "store", "kmip")
    mongodb, mariadb = MongoDb(launch, gateways.front), MariaDb(launch, gateways.front)
    mongodb.write(TEXT)
    mariadb.write(TEXT)
    callers = kill_under_load(gateways, postgres, rounds=10)
    check_all(gateways, callers)

    store_command(cluster, "store", "copy", url, "--to", copy)
    cluster.quorate(1, "backup", "fetch", cluster.backup)
    assert (mongodb.server.stop(), mariadb.server.stop()) == (0, 0)
    assert not any(TEXT.encode() in file.read_bytes() for file in mariadb.data.rglob("*") if file.is_file())

    for server in gateways.servers:
        server.kill()
    shutil.rmtree(gateways.path)
    cluster.wipe()
    postgres.wipe()
    postgres.create_database("quorate")
    mongodb.server.start()
    with pytest.raises(EncryptionError):
        mongodb.read()

    cluster.recover()
    cluster.replace_client("store", "kmip")
    store_command(cluster, "store", "copy", copy, "--to", url)
    gateways.install(cluster.home)
    mariadb.server.start()
    assert mariadb.read() == [TEXT]
    assert mongodb.read() == [TEXT, TEXT]
    check_all(gateways, callers)


def start_gateways(launch: Launcher, url: str, wrap_key: str, derive_key: str) -> Balanced:
    store_command(launch.cluster, wrap_key, "create", url)
    gateways = Balanced(launch, url, wrap_key, derive_key)
    gateways.install(launch.cluster.home)
    gateways.front.request("PUT", "sys/mounts/secret", {"type": "kv-v2"}).raise_for_status()
    return gateways


def store_command(cluster: Cluster, key: str, *arguments: Argument) -> None:
    run(BIN / "quorate-gateway", "store", *arguments, "--home", cluster.home, "--store-key", key)


def kill_under_load(gateways: Balanced, postgres: Postgres, rounds: int) -> Sequence[Caller]:
    """Kills each replica and then the database. Every caller makes `rounds` between two of these."""
    callers = (Secrets(), Versions(), Tokens(), Objects())
    with Load(gateways.front, callers).running() as load:
        for server in gateways.servers:
            load.await_more(load.rounds, rounds)
            server.kill()
            gateways.await_in_service(1)
            load.await_more(load.rounds, rounds)
            server.start()
            gateways.await_in_service(2)
        load.await_more(load.rounds, rounds)
        postgres.kill()
        try:
            load.await_more(load.outages)
            # This replica has never seen the store.
            gateways.servers[0].kill()
            gateways.servers[0].start()
            check_outage(gateways, callers)
        finally:
            postgres.start()
        gateways.await_in_service(2)
        load.await_more(load.rounds, rounds)
    return callers


def check_outage(gateways: Balanced, callers: Sequence[Caller]) -> None:
    """Asks the replicas themselves, since HAProxy soon hides their answers."""
    for replica in gateways.replicas:
        for caller in callers:
            with pytest.raises(Outage, match=r"^503 |GENERAL_FAILURE"):
                caller.check(replica, caller.acknowledged[-1])
            with pytest.raises(Outage, match=r"^503 |GENERAL_FAILURE"):
                caller.write(replica)
    gateways.await_in_service(0)
    for replica in gateways.replicas:
        eventually(lambda page=replica.page: 'store_failing{door="kmip"} 1' in page("/metrics").text)


def check_all(gateways: Balanced, callers: Sequence[Caller]) -> None:
    for replica in gateways.replicas:
        for caller in callers:
            for record in caller.acknowledged:
                caller.check(replica, record)
