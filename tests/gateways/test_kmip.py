"""The KMIP door with PyKMIP."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from enum import Enum

import pytest
from kmip.core import enums
from kmip.core.enums import AttributeType, KMIPVersion, Operation, ResultReason, State, Tags
from kmip.pie.client import ProxyKmipClient
from kmip.pie.exceptions import KmipOperationFailure
from kmip.pie.objects import SecretData, SymmetricKey

from authority import Authority
from harness import BIN, ROOT, Cluster, Launcher, eventually, free_port, restart_under_load, run
from manual import section, steps

AES = enums.CryptographicAlgorithm.AES

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


class Kmip:
    """A gateway with its own store and certificate authority."""

    def __init__(self, launch: Launcher, *flags: str) -> None:
        self.port = free_port()
        self.store = launch.path / f"store-{self.port}"
        self.authority = Authority(launch.path, f"ca-{self.port}")
        self.certificates = {name: str(self.authority.issue(name)) for name in ("db-1", "db-2")}
        listen = ("--listen", f"127.0.0.1:{self.port}", *self.authority.mutual_tls())
        self.server = launch.gateway(
            "kmip",
            *listen,
            "--store",
            self.store,
            "--create-store",
            "--refresh-ms=500",
            *flags,
            endpoint=self.port,
        )

    def connect(self, name: str = "db-1", version: KMIPVersion = KMIPVersion.KMIP_1_2) -> ProxyKmipClient:
        pem = self.certificates[name]
        ca = str(self.authority.path)
        return ProxyKmipClient(
            "127.0.0.1", self.port, pem, pem, ca, config_file=os.devnull, kmip_version=version
        )

    def restart_with(self, flag: str) -> None:
        self.server.command = (*self.server.command, flag)
        self.server.restart()

    def exchange(self, request: bytes) -> bytes:
        with self.connect() as client:
            client.proxy.protocol.write(request)
            return bytes(client.proxy.protocol.read().buffer)


@contextmanager
def fails(reason: ResultReason, text: str | None = None) -> Iterator[None]:
    with pytest.raises(KmipOperationFailure, match=text) as error:
        yield
    assert error.value.reason == reason


def state(client: ProxyKmipClient, identifier: str) -> State:
    _, [attribute] = client.get_attributes(identifier, ["State"])
    return attribute.attribute_value.value


def ttlv(tag: Tags, value: list[bytes] | int | Enum | str | bytes | datetime) -> bytes:
    """Encodes an item, for what PyKMIP cannot send."""
    match value:
        case list():
            kind, content = 1, b"".join(value)
        case Enum():
            kind, content = 5, value.value.to_bytes(4)
        case bool():
            kind, content = 6, value.to_bytes(8)
        case int():
            kind, content = 2, value.to_bytes(4)
        case datetime():
            kind, content = 9, int(value.timestamp()).to_bytes(8)
        case bytes():
            kind, content = 8, value
        case str():
            kind, content = 7, value.encode()
    return (
        tag.value.to_bytes(3) + bytes([kind]) + len(content).to_bytes(4) + content + bytes(-len(content) % 8)
    )


VERSION_2_1 = ttlv(
    Tags.PROTOCOL_VERSION, [ttlv(Tags.PROTOCOL_VERSION_MAJOR, 2), ttlv(Tags.PROTOCOL_VERSION_MINOR, 1)]
)
SUCCESS = ttlv(Tags.RESULT_STATUS, enums.ResultStatus.SUCCESS)
CREATE = [
    ttlv(Tags.OBJECT_TYPE, enums.ObjectType.SYMMETRIC_KEY),
    ttlv(Tags.ATTRIBUTES, [ttlv(Tags.CRYPTOGRAPHIC_ALGORITHM, AES), ttlv(Tags.CRYPTOGRAPHIC_LENGTH, 256)]),
]


def batch(*operations: tuple[Operation, list[bytes]], option: bytes = b"") -> bytes:
    header = ttlv(Tags.REQUEST_HEADER, [VERSION_2_1, option, ttlv(Tags.BATCH_COUNT, len(operations))])
    items = [
        ttlv(Tags.BATCH_ITEM, [ttlv(Tags.OPERATION, operation), ttlv(Tags.REQUEST_PAYLOAD, payload)])
        for operation, payload in operations
    ]
    return ttlv(Tags.REQUEST_MESSAGE, [header, *items])


@pytest.fixture(scope="module")
def keys(cluster: Cluster) -> tuple[str, ...]:
    return ("--key", cluster.create_key("derive"), "--wrap-key", cluster.create_key("wrap"))


@pytest.fixture
def kmip(launch: Launcher, keys: tuple[str, ...]) -> Kmip:
    return Kmip(launch, *keys)


@pytest.mark.parametrize("version", KMIPVersion)
def test_life_of_a_key(kmip: Kmip, version: KMIPVersion) -> None:
    with kmip.connect(version=version) as client:
        other = client.create(AES, 128)
        identifier = client.create(AES, 256, name="master")
        name = client.attribute_factory.create_attribute(AttributeType.NAME, "master")
        assert client.locate(attributes=[name]) == [identifier]
        assert [len(client.get(key).value) for key in (other, identifier)] == [16, 32]
        _, attributes = client.get_attributes(identifier)
        assert sorted(a.attribute_name.value for a in attributes) == client.get_attribute_list(identifier)
        with fails(ResultReason.INVALID_FIELD, "Name"):
            client.create(AES, 256, name="master")

        assert state(client, identifier) == State.PRE_ACTIVE
        client.activate(identifier)
        with fails(ResultReason.PERMISSION_DENIED, "revoke it first"):
            client.destroy(identifier)
        client.revoke(enums.RevocationReasonCode.SUPERSEDED, identifier)
        assert state(client, identifier) == State.DEACTIVATED
        client.destroy(identifier)
        with fails(ResultReason.ITEM_NOT_FOUND, "destroyed"):
            client.get(identifier)
        assert client.locate() == [other]


def test_server_says_what_it_supports(kmip: Kmip) -> None:
    with kmip.connect() as client:
        versions = client.proxy.discover_versions().protocol_versions
        assert " ".join(map(str, versions)) == "2.1 2.0 1.4 1.3 1.2 1.1 1.0"
        query = client.proxy.query(query_functions=[enums.QueryFunction.QUERY_OPERATIONS])
        assert Operation.REGISTER in query.operations and Operation.ARCHIVE not in query.operations
        identifier = client.create(AES, 256)
        archive = kmip.exchange(batch((Operation.ARCHIVE, [])))
        assert ttlv(Tags.RESULT_REASON, ResultReason.OPERATION_NOT_SUPPORTED) in archive
        with fails(ResultReason.FEATURE_NOT_SUPPORTED):
            client.get(identifier, {"wrapping_method": enums.WrappingMethod.ENCRYPT})


def test_batch_of_version_2_1_uses_the_placeholder(kmip: Kmip) -> None:
    def custom(value: str) -> bytes:
        name = [ttlv(Tags.VENDOR_IDENTIFICATION, "x"), ttlv(Tags.ATTRIBUTE_NAME, "host")]
        return ttlv(Tags.ATTRIBUTE, [*name, ttlv(Tags.ATTRIBUTE_VALUE, value)])

    request = batch(
        (Operation.CREATE, CREATE),
        (Operation.ADD_ATTRIBUTE, [ttlv(Tags.NEW_ATTRIBUTE, [custom("old")])]),
        (Operation.MODIFY_ATTRIBUTE, [ttlv(Tags.NEW_ATTRIBUTE, [custom("new")])]),
        (Operation.GET_ATTRIBUTES, []),
    )
    response = kmip.exchange(request)
    assert response.count(SUCCESS) == 4 and VERSION_2_1 in response and custom("new") in response
    with kmip.connect() as client:
        _, [attribute] = client.get_attributes(client.locate()[0], ["x-host"])
        assert attribute.attribute_value.value == "new"


def test_failed_create_clears_the_placeholder(kmip: Kmip) -> None:
    go_on = ttlv(Tags.BATCH_ERROR_CONTINUATION_OPTION, enums.BatchErrorContinuationOption.CONTINUE)
    response = kmip.exchange(
        batch((Operation.CREATE, CREATE), (Operation.CREATE, []), (Operation.DESTROY, []), option=go_on)
    )
    assert ttlv(Tags.BATCH_COUNT, 3) in response and response.count(SUCCESS) == 1


def test_malformed_requests_get_a_reason(kmip: Kmip) -> None:
    small = ttlv(Tags.MAXIMUM_RESPONSE_SIZE, 256)
    for request, reason in [
        (bytes.fromhex("42007801ffffffff"), ResultReason.INVALID_MESSAGE),
        (ttlv(Tags.REQUEST_MESSAGE, [bytes(8)]), ResultReason.INVALID_MESSAGE),
        (batch(), ResultReason.INVALID_MESSAGE),
        (batch((Operation.DISCOVER_VERSIONS, []), option=small), ResultReason.RESPONSE_TOO_LARGE),
    ]:
        assert ttlv(Tags.RESULT_REASON, reason) in kmip.exchange(request)


def test_store_outlasts_a_kill_and_holds_no_key(kmip: Kmip) -> None:
    registered = [
        SymmetricKey(AES, 256, os.urandom(32)),
        SecretData(os.urandom(96), enums.SecretDataType.SEED),
    ]
    with kmip.connect() as client:
        secrets = {client.register(secret): secret.value for secret in registered}
        created = client.create(AES, 256)
        secrets[created] = client.get(created).value
    kmip.server.kill()
    kmip.server.start()
    stored = kmip.server.log() + "".join(file.read_text() for file in kmip.store.iterdir())
    with kmip.connect() as client:
        for identifier, value in secrets.items():
            assert client.get(identifier).value == value
            assert identifier in stored and value.hex() not in stored


def test_objects_are_private_unless_shared(kmip: Kmip) -> None:
    with kmip.connect() as owner, kmip.connect("db-2") as other:
        identifier = owner.create(AES, 256)
        value = owner.get(identifier).value
        assert other.locate() == []
        for operation in (other.get, other.get_attributes, other.destroy):
            with fails(ResultReason.GENERAL_FAILURE, "no such key of this client"):
                operation(identifier)
    kmip.restart_with("--share-objects")
    with kmip.connect("db-2") as other:
        assert other.get(identifier).value == value


def test_owner_recovers_keys_without_the_store(kmip: Kmip) -> None:
    with kmip.connect() as owner:
        identifier = owner.create(AES, 256)
        value = owner.get(identifier).value
    shutil.rmtree(kmip.store)
    kmip.server.restart()
    with kmip.connect() as owner, fails(ResultReason.GENERAL_FAILURE, "has lost its store"):
        owner.get(identifier)
    kmip.restart_with("--recover")
    with kmip.connect() as owner, fails(ResultReason.GENERAL_FAILURE, "only created AES keys"):
        owner.get("a-registered-key")
    with kmip.connect("db-2") as other, fails(ResultReason.GENERAL_FAILURE, "no such key of this client"):
        other.get(identifier)
    with kmip.connect() as owner:
        assert owner.get(identifier).value == value


def test_missing_store_stops_the_start(kmip: Kmip) -> None:
    kmip.server.command = [word for word in kmip.server.command if word != "--create-store"]
    kmip.server.restart()
    kmip.server.stop()
    shutil.rmtree(kmip.store)
    kmip.store.mkdir()
    with pytest.raises(RuntimeError, match=r"(?s)exited with 78: .*is no store"):
        run(*kmip.server.command)


def test_accepted_names_never_change_the_owner(kmip: Kmip) -> None:
    kmip.authority.issue("db-1", "db-1.example")
    with kmip.connect() as client:
        identifier = client.create(AES, 256)
    kmip.restart_with("--tls-client-name=db-1.example")
    with pytest.raises((OSError, EOFError)), kmip.connect() as client:
        client.locate()
    kmip.restart_with("--tls-client-name=db-1")
    with kmip.connect() as client:
        assert client.locate() == [identifier]


def test_edited_store_hands_no_key_over(kmip: Kmip) -> None:
    with kmip.connect() as owner:
        identifiers = [owner.create(AES, 256), owner.register(SymmetricKey(AES, 256, os.urandom(32)))]
    for file in kmip.store.glob("*.json"):
        file.write_text(file.read_text().replace('"db-1"', '"db-2"'))
    kmip.server.restart()
    with kmip.connect("db-2") as other:
        assert other.locate() == identifiers[::-1]
        for identifier in identifiers:
            with fails(ResultReason.GENERAL_FAILURE):
                other.get(identifier)


def test_quorum_derives_and_logs_every_get(launch: Launcher, cluster: Cluster) -> None:
    key = cluster.create_key("derive")
    with Kmip(launch, "--key", key).connect() as client:
        identifier = client.create(AES, 256)
        value = client.get(identifier).value
        claims = {"gateway": "kmip", "kmip.operation": "get", "tls.name": "db-1"}
        assert [request["claims"] for request in cluster.requests(key)].count(claims) >= 2
        options = (f"--key={key}", "--key-version=1", f"--context=kmip.id={identifier}")
        derived = cluster.client("derive", *options, stdin=identifier.encode())
        assert derived[:32] == value

        with cluster.grant_withdrawn(key), fails(ResultReason.PERMISSION_DENIED, "not granted"):
            client.get(identifier)
        cluster.refresh(key)
        cluster.rotate(key)
        eventually(lambda: client.create(AES, 256).startswith("q1-2-"))
        assert client.get(identifier).value == value
        [step] = steps(section("gateways/kmip", "If the store is lost"))
        line = step.command.replace("--key kmip", f"--key {key}").replace("VERSION", identifier.split("-")[1])
        env = {"ID": identifier, "QUORATE_HOME": str(cluster.home), "PATH": f"{BIN}:{os.environ['PATH']}"}
        assert run("bash", "-c", line, env=env).stdout[:32] == value
        with cluster.quorum_lost(), fails(ResultReason.GENERAL_FAILURE, "no quorum"):
            client.get(identifier)


def test_restart_under_load_loses_no_key(kmip: Kmip) -> None:
    created = set()

    def create() -> None:
        with kmip.connect() as client:
            created.add(client.create(AES, 256))

    restart_under_load(kmip.server, create)
    with kmip.connect() as client:
        assert created <= set(client.locate())


def test_import_keeps_identifier_name_and_state(kmip: Kmip, launch: Launcher, keys: tuple[str, ...]) -> None:
    old = Kmip(launch, *keys)
    value = os.urandom(32)
    with old.connect() as client:
        identifier = client.register(SymmetricKey(AES, 256, value, name="legacy"))
        client.activate(identifier)
        for reason in (enums.RevocationReasonCode.SUPERSEDED, enums.RevocationReasonCode.KEY_COMPROMISE):
            revoked = client.register(SymmetricKey(AES, 256, os.urandom(32), name=reason.name))
            client.activate(revoked)
            client.revoke(reason, revoked)
        states = [(key, state(client, key)) for key in client.locate()]
    custom = [
        ttlv(Tags.VENDOR_IDENTIFICATION, "x"),
        ttlv(Tags.ATTRIBUTE_NAME, "host"),
        ttlv(Tags.ATTRIBUTE_VALUE, "a"),
    ]
    attributes = [ttlv(Tags.OBJECT_GROUP, "mysql"), ttlv(Tags.ATTRIBUTE, custom)]
    end = datetime(2100, 1, 1, tzinfo=UTC)
    attributes += [ttlv(Tags.DEACTIVATION_DATE, end), ttlv(Tags.PROTECT_STOP_DATE, end)]
    subject = ttlv(Tags.UNIQUE_IDENTIFIER, identifier)
    for attribute in attributes:
        old.exchange(batch((Operation.ADD_ATTRIBUTE, [subject, ttlv(Tags.NEW_ATTRIBUTE, [attribute])])))
    config = launch.path / "pykmip.conf"
    with config.open("w") as file:
        for name, server in {"old": old, "new": kmip}.items():
            pem = server.certificates["db-1"]
            file.write(f"[{name}]\nhost=127.0.0.1\nport={server.port}\n")
            file.write(f"certfile={pem}\nkeyfile={pem}\nca_certs={server.authority.path}\n")
    for _ in range(2):
        run(sys.executable, ROOT / "clients/gateway/kmip_import.py", config, "old", "new")
    with kmip.connect() as client:
        legacy = client.attribute_factory.create_attribute(AttributeType.NAME, "legacy")
        assert client.locate(attributes=[legacy]) == [identifier]
        assert (client.get(identifier).value, state(client, identifier)) == (value, State.ACTIVE)
        assert [(key, state(client, key)) for key in client.locate()] == states
    copied = kmip.exchange(batch((Operation.GET_ATTRIBUTES, [subject])))
    assert all(attribute in copied for attribute in attributes)
