"""The store of KMIP and Transit: replicas on PostgreSQL, losses, tampering, and copies."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import requests
from kmip.core.enums import AttributeType, CryptographicAlgorithm, ResultReason, SecretDataType
from kmip.core.factories.attributes import AttributeFactory
from kmip.pie.client import ProxyKmipClient
from kmip.pie.exceptions import KmipOperationFailure
from kmip.pie.objects import SecretData

from authority import Authority
from harness import BIN, PATIENCE, Argument, Cluster, Launcher, eventually, free_port, run, write_secret
from postgres import PASSWORD, Postgres
from transit_client import MANAGER, ROLE, Transit, start_gateway

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

WRAP, DERIVE = "store-wrap", "store-derive"


@pytest.fixture(scope="module", autouse=True)
def keys(cluster: Cluster) -> None:
    cluster.create_key("wrap", WRAP)
    cluster.create_key("derive", DERIVE)


@pytest.fixture(autouse=True)
def own_home(launch: Launcher) -> None:
    """Keeps other tests' revocations out of the stores, which would take them over from the home."""
    others = shutil.ignore_patterns("transit-tokens", "stores")
    launch.home = shutil.copytree(launch.home, launch.path / "home", ignore=others)


class Replica:
    """A Transit and a KMIP gateway on one store, with a state of their own."""

    def __init__(
        self, launch: Launcher, authority: Authority, store: Argument, *flags: str, wrap_key: str = WRAP
    ) -> None:
        self.port, self.probes, self.kmip_probes = (free_port() for _ in range(3))
        self.authority = authority
        self.state = Path(tempfile.mkdtemp(dir=launch.path))
        shared = ("--store", store, "--state", self.state, *flags)
        probes = f"--metrics-listen=127.0.0.1:{self.probes}"
        self.transit: Transit = start_gateway(launch, *shared, "--kv-key", wrap_key, MANAGER, probes)
        listen = ("--listen", f"127.0.0.1:{self.port}", *authority.mutual_tls())
        keys = ("--key", DERIVE, "--wrap-key", wrap_key, f"--metrics-listen=127.0.0.1:{self.kmip_probes}")
        self.server = launch.gateway("kmip", *listen, *shared, *keys, endpoint=self.port)
        self.pem = str(authority.issue("db").rename(self.state / "db.pem"))

    def kmip(self) -> ProxyKmipClient:
        ca = str(self.authority.path)
        return ProxyKmipClient("127.0.0.1", self.port, self.pem, self.pem, ca, config_file=os.devnull)

    def probe(self, path: str = "readyz") -> requests.Response:
        return requests.get(f"http://127.0.0.1:{self.probes}/{path}", timeout=PATIENCE)

    def readiness(self) -> list[requests.Response]:
        ports = (self.probes, self.kmip_probes)
        return [requests.get(f"http://127.0.0.1:{port}/readyz", timeout=PATIENCE) for port in ports]

    def is_ready(self) -> bool:
        return all(response.ok for response in self.readiness())

    def fill(self) -> tuple[str, str, str]:
        """Writes a record of each kind, and returns the object, a live token and a revoked one."""
        self.transit.write("/kv/master", key="precious")
        self.transit.write("/sys/mounts/secret", type="kv-v2")
        self.transit.write("/secret/data/1", data={"key": "versioned"})
        logins = [self.transit.request("PUT", "/auth/approle/login", ROLE, "") for _ in range(2)]
        live, revoked = (login.json()["auth"]["client_token"] for login in logins)
        assert self.transit.request("PUT", "/auth/token/revoke-self", token=revoked).status_code == 204
        with self.kmip() as client:
            return client.register(SecretData(b"master key", SecretDataType.SEED)), live, revoked

    def assert_serves(self, identifier: str, live: str, revoked: str) -> None:
        assert self.transit.request("GET", "/kv/master", token=live).json()["data"] == {"key": "precious"}
        assert self.transit.request("GET", "/secret/data/1").json()["data"]["data"] == {"key": "versioned"}
        assert self.transit.request("GET", "/kv/master", token=revoked).status_code == 403
        assert self.transit.request("GET", "/kv/absent").status_code == 404
        with self.kmip() as client:
            assert client.get(identifier).value == b"master key"
        eventually(self.is_ready)

    def assert_fails(self, reason: str, identifier: str, *tokens: str) -> None:
        """Holds that nothing is answered as absent, or accepted."""
        calls = [("GET", "/kv/master"), ("LIST", "/kv"), ("PUT", "/kv/master"), ("GET", "/secret/data/1")]
        for method, path in calls:
            response = self.transit.request(method, path, {"key": "replacement"})
            assert response.status_code >= 500 and reason in response.text, response.text
        for token in tokens:
            assert self.transit.request("PUT", "random", token=token).status_code == 503
        with self.kmip() as client:
            for call in (lambda: client.get(identifier), client.locate):
                with pytest.raises(KmipOperationFailure, match=reason) as error:
                    call()
                assert error.value.reason == ResultReason.GENERAL_FAILURE
        eventually(lambda: all(reason in response.text for response in self.readiness()))
        assert self.probe().status_code == self.transit.request("GET", "/sys/health").status_code == 503
        assert 'store_failing{door="transit"} 1' in self.probe("metrics").text

    def restart(self) -> None:
        self.transit.server.restart()
        self.server.restart()


def store(cluster: Cluster, *arguments: Argument, check: bool = True) -> subprocess.CompletedProcess[bytes]:
    return run(BIN / "quorate-gateway", "store", *arguments, "--home", cluster.home, check=check)


def copy(cluster: Cluster, source: Argument, target: Argument) -> str:
    """Returns the report of a copy, or its refusal."""
    result = store(cluster, "copy", source, "--to", target, "--store-key", WRAP, check=False)
    return (result.stderr if result.returncode else result.stdout).decode()


def new_store(cluster: Cluster, postgres: Postgres) -> tuple[str, str]:
    database = postgres.create_database()
    store(cluster, "create", postgres.url(database), "--store-key", WRAP)
    return database, postgres.url(database)


def test_replicas_share_all_and_outlast_a_crash(
    cluster: Cluster, launch: Launcher, postgres: Postgres
) -> None:
    database, authority = postgres.create_database(), Authority(launch.path)
    first, second = (Replica(launch, authority, postgres.url(database), "--create-store") for _ in range(2))
    written = first.fill()
    second.assert_serves(*written)

    def race(replica: Replica) -> tuple[bool, bool]:
        body = {"data": {"by": replica.port}, "options": {"cas": 0}}
        has_written = replica.transit.request("PUT", "/secret/data/once", body).ok
        with replica.kmip() as client:
            try:
                return has_written, bool(client.create(CryptographicAlgorithm.AES, 256, name="once"))
            except KmipOperationFailure as error:
                assert "another object has this Name" in str(error)
                return has_written, False

    with ThreadPoolExecutor(6) as pool:
        assert [sum(wins) for wins in zip(*pool.map(race, [first, second] * 3), strict=True)] == [1, 1]
    name = AttributeFactory().create_attribute(AttributeType.NAME, "once")
    with first.kmip() as one, second.kmip() as other:
        [identifier] = one.locate(attributes=[name])
        assert other.get(identifier).value == one.get(identifier).value
        other.destroy(identifier)
        assert one.locate(attributes=[name]) == []

    first.transit.write("/kv/last", key="acknowledged")
    postgres.kill()
    try:
        second.assert_fails("postgres://127.0.0.1", *written)
    finally:
        postgres.start()
    second.assert_serves(*written)
    assert second.transit.request("GET", "/kv/last").json()["data"] == {"key": "acknowledged"}
    rows = postgres.sql(database, "SELECT name, encode(value, 'escape') FROM quorate_records")
    assert "master.qrt" in rows and written[0] in rows
    for secret in ("precious", "versioned", "master key", b"master key".hex(), PASSWORD):
        assert secret not in rows + first.transit.server.log() + second.server.log()


def test_records_outlast_rotations_of_their_keys(
    cluster: Cluster, launch: Launcher, postgres: Postgres
) -> None:
    key, wrap, authority = cluster.create_key("wrap"), cluster.create_key("wrap"), Authority(launch.path)
    url, new_url = (postgres.url(postgres.create_database()) for _ in range(2))
    replica = Replica(launch, authority, url, "--create-store", f"--store-key={key}", wrap_key=wrap)
    written = replica.fill()
    cluster.rotate(key)
    cluster.rotate(wrap)
    replica.restart()
    replica.assert_serves(*written)
    store(cluster, "copy", url, "--to", new_url, "--store-key", key)
    cluster.operator("key", "disable", key, "--version=1")
    Replica(launch, authority, new_url, f"--store-key={key}", wrap_key=wrap).assert_serves(*written)


def test_database_alters_and_swaps_nothing(cluster: Cluster, launch: Launcher, postgres: Postgres) -> None:
    database, url = new_store(cluster, postgres)
    replica = Replica(launch, Authority(launch.path), url)
    identifier, live, _ = replica.fill()
    replica.transit.write("/kv/other", key="known")
    assert replica.transit.request("PUT", "/auth/token/renew-self", token=live).ok
    postgres.sql(
        database,
        """UPDATE quorate_records SET (value, tag) =
               (SELECT value, tag FROM quorate_records WHERE name = 'other.qrt') WHERE name = 'master.qrt';
           UPDATE quorate_records SET value = '99999999999999 99999999999999' WHERE name LIKE '%.lease';
           UPDATE quorate_records SET value = convert_to(replace(convert_from(value, 'UTF8'),
               'pre_active', 'active'), 'UTF8') WHERE kind = 'objects'""",
    )
    assert "was altered" in replica.transit.request("GET", "/kv/master").text
    assert "was altered" in replica.transit.request("GET", "/kv/other", token=live).text
    replica.server.restart()
    with replica.kmip() as client, pytest.raises(KmipOperationFailure, match="was altered"):
        client.get(identifier)
    assert "was altered" in copy(cluster, url, launch.path / "copy") and not (launch.path / "copy").exists()

    # A store whose key the database's owner knows is refused, also without a marker.
    forged = postgres.url(postgres.create_database())
    store(cluster, "create", forged, "--store-key", cluster.create_key("wrap"))
    assert "is guarded by the key" in copy(cluster, forged, launch.path / "copy")


def test_lost_foreign_and_older_databases_are_told(
    cluster: Cluster, launch: Launcher, postgres: Postgres
) -> None:
    database, url = new_store(cluster, postgres)
    replica = Replica(launch, Authority(launch.path), url, "--create-store")
    older, newest = launch.path / "older", launch.path / "newest"
    written = replica.fill()
    copy(cluster, url, older)
    replica.transit.write("/kv/later", key="value")
    assert f"needs version 1 of the key {WRAP}" in copy(cluster, url, newest)
    assert "has a store" in copy(cluster, newest, url)
    replica.assert_serves(*written)

    postgres.sql(database, "TRUNCATE quorate_records")
    replica.assert_fails("has lost its store", *written)
    postgres.sql(database, "DROP TABLE quorate_records")
    replica.restart()
    replica.assert_fails("has lost its store", *written)
    assert "is no store" in copy(cluster, url, newest)
    store(cluster, "create", url, "--store-key", WRAP)
    replica.assert_fails("another store", *written)
    assert "is a copy of another store" in copy(cluster, url, newest)

    postgres.sql(database, "DROP TABLE quorate_records")
    assert "copied 6 records" in copy(cluster, newest, url)
    replica.assert_serves(*written)

    postgres.sql(database, "DROP TABLE quorate_records")
    assert "copied 5 records" in copy(cluster, older, url)
    replica.assert_fails("gone back in time", *written)
    assert "is newer than the store" in copy(cluster, url, newest)
    [marker] = re.findall(r"remove (\S+) and start again", replica.probe().text)
    os.remove(marker)
    replica.restart()
    replica.assert_serves(*written)


def test_lost_folder_is_told_and_moves_to_a_database(
    cluster: Cluster, launch: Launcher, postgres: Postgres
) -> None:
    folder, file, authority = launch.path / "store", launch.path / "copy", Authority(launch.path)
    replica = Replica(launch, authority, folder, "--create-store")
    written = replica.fill()
    copy(cluster, folder, file)
    shutil.rmtree(folder)
    with replica.kmip() as client:
        assert client.get(written[0]).value == b"master key"
    replica.restart()
    replica.assert_fails("has lost its store", *written)
    assert "copied 5 records" in copy(cluster, file, f"{folder}/")
    replica.assert_serves(*written)

    url = postgres.url(postgres.create_database())
    unguarded = launch.path / "unguarded"
    store(cluster, "copy", folder, "--to", unguarded)
    assert "nothing shows that it is genuine" in copy(cluster, unguarded, url)
    # The hash is right, and only the tag is another file's.
    other = launch.path / "other"
    copy(cluster, folder, other)
    other.write_text(other.read_text()[:-67] + file.read_text()[-67:])
    assert "was altered" in copy(cluster, other, url)
    assert "copied 5 records" in copy(cluster, folder, url)
    Replica(launch, authority, url).assert_serves(*written)


def test_kmip_notices_the_loss_of_its_lock(launch: Launcher) -> None:
    folder, authority = launch.path / "store", Authority(launch.path)
    first = Replica(launch, authority, folder, "--create-store")
    with first.kmip() as client:
        identifier = client.create(CryptographicAlgorithm.AES, 256)
    assert first.server.process
    first.server.process.send_signal(signal.SIGSTOP)
    os.waitpid(first.server.process.pid, os.WUNTRACED)
    (folder / "lock").unlink()
    second = Replica(launch, authority, folder)
    first.server.process.send_signal(signal.SIGCONT)
    with first.kmip() as one, second.kmip() as other:
        other.destroy(identifier)
        with pytest.raises(KmipOperationFailure, match="does another gateway use it"):
            one.activate(identifier)
    second.server.stop()
    with first.kmip() as client:
        client.create(CryptographicAlgorithm.AES, 256)
        with pytest.raises(KmipOperationFailure, match="destroyed"):
            client.get(identifier)


def test_empty_folder_of_secrets_is_a_loss(launch: Launcher) -> None:
    folder = launch.path / "kv"
    folder.mkdir()
    transit = start_gateway(launch, "--kv-dir", folder, "--kv-key", WRAP)
    transit.write("/kv/master", key="precious")
    # Earlier releases wrote neither head nor marker.
    earlier = shutil.copytree(folder, launch.path / "earlier", ignore=shutil.ignore_patterns("quorate-store"))
    shutil.rmtree(folder)
    folder.mkdir()
    transit.server.restart()
    assert transit.request("GET", "/kv/master").status_code == 500
    assert "has lost its store" in transit.server.log()
    assert start_gateway(launch, "--kv-dir", earlier, "--kv-key", WRAP).request("GET", "/kv/master").ok


def test_database_must_prove_its_name(cluster: Cluster, launch: Launcher, postgres: Postgres) -> None:
    url = postgres.url(postgres.create_database())
    for wrong, reason in [
        (url.replace(str(postgres.authority.path), str(Authority(launch.path).path)), "certificate"),
        (url.replace("127.0.0.1", "localhost") + "&sslmode=require", "certificate"),
        (url.replace("quorate@", "quorate:hunter2@").replace("password_file", "options"), "postgres://127"),
        (url.replace("postgres://quorate", "postgre://quorate:hunter2"), "a database is postgres://"),
    ]:
        refusal = store(cluster, "create", wrong, "--store-key", WRAP, check=False).stderr.decode()
        assert reason in refusal and "hunter2" not in refusal, refusal
    assert b"needs --store-key" in store(cluster, "create", url, check=False).stderr
    public = ("--store-key", cluster.create_key())
    assert b"must have the purpose wrap" in store(cluster, "create", url, *public, check=False).stderr


def test_new_store_keeps_earlier_revocations(launch: Launcher) -> None:
    transit = start_gateway(launch, "--state", launch.path / "new" / "state")
    token = transit.request("PUT", "/auth/approle/login", ROLE, "").json()["auth"]["client_token"]
    assert transit.request("PUT", "/auth/token/revoke-self", token=token).status_code == 204
    transit.server.command = (*transit.server.command, "--store", launch.path / "store", "--create-store")
    transit.server.restart()
    assert "revoked" in transit.request("PUT", "random", token=token).text


def test_database_is_followed_through_its_troubles(
    cluster: Cluster, launch: Launcher, postgres: Postgres
) -> None:
    database, url = new_store(cluster, postgres)
    password = write_secret(launch.path / "password", "outdated")
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        hosts = f"@127.0.0.1:{frozen.getsockname()[1]},"
        several = url.replace("@", hosts) + "&connect_timeout=2&target_session_attrs=primary"
        assert b"has a store already" in store(cluster, "create", several, "--store-key", WRAP).stdout
    url = url.replace(str(postgres.password), str(password))
    transit = start_gateway(
        launch, "--store", f"{url}&target_session_attrs=any", "--kv-key", WRAP, "--state", launch.path
    )
    assert "password authentication failed" in transit.request("GET", "/kv/a").text
    write_secret(password, PASSWORD)
    transit.write("/kv/a", key="value")

    # An orderly end leaves the last revision in the marker.
    transit.server.stop()
    [marker] = (launch.path / "stores").iterdir()
    assert json.loads(marker.read_text())["revision"] == 1
    # Providers do this to a database whose disk is full.
    postgres.sql(database, f"ALTER DATABASE {database} SET default_transaction_read_only = on")
    transit.server.start()
    assert transit.request("PUT", "/kv/a", {"key": "other"}).status_code == 503
    assert transit.request("GET", "/kv/a").json()["data"] == {"key": "value"}
