"""The XKS proxy against the rules of its specification, with requests that botocore and curl sign."""

from __future__ import annotations

import hashlib
import json
import os
import re
import socket
import ssl
from base64 import b64decode
from dataclasses import replace
from pathlib import Path

import pytest

from authority import Authority
from harness import (
    PATIENCE,
    Argument,
    Cluster,
    Launcher,
    Server,
    eventually,
    free_port,
    program,
    restart_under_load,
    run,
    write_secret,
)
from xks_client import ALICE, KEY_ARN, Json, XksClient, XksError, b64, body, metadata

SECRET = b"the data key of a volume"
PREFIX = ("--path-prefix", "/test")


def start(launch: Launcher, *options: Argument) -> tuple[XksClient, Server]:
    credentials = launch.path / "credentials"
    aws = XksClient.create(free_port(), credentials, *PREFIX)
    flags = ("--listen", f"127.0.0.1:{aws.port}", "--credentials-file", credentials, "--refresh-ms", "300")
    return aws, launch.gateway("xks", *flags, *PREFIX, *options, endpoint=aws.port)


def health(aws: XksClient) -> list[str] | str:
    """Returns the status of each node, or the error."""
    try:
        return [row["healthStatus"] for row in aws.health()["ekmFleetDetails"]]
    except XksError as error:
        return str(error)


def curl(aws: XksClient, url: str, fields: Json, *options: Argument) -> bytes:
    signing = ("--aws-sigv4", "aws:amz:eu-west-1:kms-xks-proxy", "-u", f"{aws.access_key_id}:{aws.secret}")
    content = ("-H", "Content-Type: application/json", "-d", json.dumps(fields))
    return run(program("curl"), "-sS", *signing, *content, *options, url).stdout


@pytest.fixture(scope="module")
def key(cluster: Cluster) -> str:
    return cluster.create_key("wrap")


@pytest.fixture(scope="module")
def aws(module_launch: Launcher, key: str) -> XksClient:
    return start(module_launch)[0]


def test_largest_request_with_integrity_value(aws: XksClient, key: str) -> None:
    plaintext = os.urandom(4300)
    aad = os.urandom(8192)
    fields = metadata(awsPrincipalArn=ALICE.ljust(2048, "e"), kmsKeyArn=KEY_ARN.ljust(2048, "b"))
    fields["additionalAuthenticatedData"] = b64(aad)
    encrypted = aws.encrypt(key, plaintext, ciphertextDataIntegrityValueAlgorithm="SHA_256", **fields)
    names = ("ciphertextMetadata", "initializationVector", "ciphertext", "authenticationTag")
    parts = [b64decode(encrypted[name]) for name in names]
    assert [len(part) for part in parts] == [5, 16, 4300, 16]
    assert encrypted.pop("ciphertextDataIntegrityValue") == b64(
        hashlib.sha256(aad + b"".join(parts)).digest()
    )
    assert aws.decrypt(key, encrypted, **fields) == plaintext
    assert set(aws.encrypt(key, SECRET)) == set(names)


def test_every_change_of_a_ciphertext_is_detected(aws: XksClient, key: str) -> None:
    aad = {"additionalAuthenticatedData": b64(b"volume=7")}
    encrypted = aws.encrypt(key, SECRET, **aad) | aad
    changes: list[Json] = [{"ciphertextMetadata": None}, {"additionalAuthenticatedData": None}]
    changes.append({"initializationVector": b64(bytes(12))})
    for name, value in encrypted.items():
        data = b64decode(value)
        changes.append({name: b64(data[:-1] + bytes([data[-1] ^ 2]))})
    for change in changes:
        with pytest.raises(XksError, match="400 InvalidCiphertextException"):
            aws.decrypt(key, encrypted, **change)
    assert aws.decrypt(key, encrypted) == SECRET


@pytest.mark.parametrize(
    ("change", "error"),
    [
        ({"encryptionAlgorithm": "AES_CBC"}, "400 ValidationException"),
        ({"ciphertextDataIntegrityValueAlgorithm": "MD5"}, "400 ValidationException"),
        ({"plaintext": "not base64"}, "400 ValidationException"),
        (metadata(kmsKeyArn=None), "400 ValidationException.*kmsKeyArn"),
        (metadata(awsPrincipalArn=None), "400 ValidationException.*awsPrincipalArn"),
        (metadata(kmsRequestId=None), "400 ValidationException.*kmsRequestId"),
        (metadata(awsPrincipalArn="a" * 2049), "400 ValidationException.*2048"),
        ({"plaintext": b64(bytes(65537))}, "501 UnsupportedOperationException"),
        ({"additionalAuthenticatedData": b64(bytes(65536))}, "501 UnsupportedOperationException"),
    ],
)
def test_invalid_parameters_are_named(aws: XksClient, key: str, change: Json, error: str) -> None:
    with pytest.raises(XksError, match=error):
        aws.encrypt(key, SECRET, **change)


def test_wrong_paths_and_methods(aws: XksClient) -> None:
    with pytest.raises(XksError, match="404 InvalidUriPathException"):
        replace(aws, path="/kms/xks/v1").health()
    for operation in ("health", "keys/a/metadata", "keys/a/encrypt", "keys/a/decrypt"):
        with pytest.raises(XksError, match=r"^405"):
            aws.send("GET", operation, b"", {})
    assert run(program("curl"), "-fsS", f"http://127.0.0.1:{aws.port}/ping").stdout == b"ok\n"


def test_strangers_and_changed_requests_get_401(aws: XksClient, key: str) -> None:
    operation = f"keys/{key}/encrypt"
    data = json.dumps(body(plaintext=b64(SECRET))).encode()
    for headers in (
        replace(aws, secret="x" * 43).headers(operation, data),
        aws.headers(operation, data.replace(b"Alice", b"Bob")),
        aws.headers("keys/other/encrypt", data),
        aws.headers(operation, data) | {"Host": "upstream.test"},
    ):
        with pytest.raises(XksError, match=r"401 AuthenticationFailedException.*secret.*Host header"):
            aws.send("POST", operation, data, headers)
    # The announced body never arrives, so an answer shows that the gateway does not wait for it.
    for headers in ({}, replace(aws, access_key_id="A" * 20).headers(operation, data)):
        with pytest.raises(XksError, match="401 AuthenticationFailedException"):
            aws.send("POST", operation, b"", headers | {"Content-Length": "1000"})


def test_only_keys_that_wrap_are_external_keys(aws: XksClient, cluster: Cluster, key: str) -> None:
    assert aws.describe(key) == {
        "keySpec": "AES_256",
        "keyUsage": ["ENCRYPT", "DECRYPT"],
        "keyStatus": "ENABLED",
    }
    other = cluster.create_key("decrypt")
    assert aws.describe(other)["keySpec"] != "AES_256"
    with pytest.raises(XksError, match="400 InvalidKeyUsageException"):
        aws.encrypt(other, SECRET)
    cluster.operator("key", "describe", other, "--alias", "xks-alias")
    for unknown in ("missing", "-x", "xks-alias"):
        with pytest.raises(XksError, match="404 KeyNotFoundException"):
            aws.describe(unknown)


def test_nodes_log_the_metadata_as_claims(aws: XksClient, cluster: Cluster, key: str) -> None:
    request_id = 'any "text"\n\x1b[2J é'
    optional = {"kmsViaService": "ebs", "awsSourceVpc": "vpc-1", "awsSourceVpce": "vpce-2", "future": "field"}
    aws.encrypt(key, SECRET, **metadata(kmsRequestId=request_id, kmsOperation="BulkEncrypt", **optional))
    entries = [entry for entry in cluster.requests(key) if request_id in entry["claims"].values()]
    assert len(entries) >= 2
    # The context is part of the ciphertexts' format.
    assert (entries[0]["context"], entries[0]["items"]) == ({"protocol": "aws-xks"}, 1)
    assert entries[0]["claims"] == {
        "gateway": "xks",
        "aws.credential": "default",
        "aws.principal": ALICE,
        "aws.account": "123456789012",
        "aws.key-arn": KEY_ARN,
        "aws.operation": "BulkEncrypt",
        "aws.request-id": request_id,
        "aws.via-service": "ebs",
        "aws.source-vpc": "vpc-1",
        "aws.source-vpce": "vpce-2",
        "wrap.direction": "encrypt",
    }
    text = b"".join(cluster.operator("audit", "tail", str(node)) for node in cluster.nodes).decode()
    assert "the client claims aws.account=123456789012" in text
    assert r'aws.request-id="any \"text\"\n\u{1b}[2J é"' in text


def test_a_grant_decides_by_principal(aws: XksClient, cluster: Cluster, tmp_path: Path) -> None:
    key = cluster.create_key("wrap")
    bob = metadata(awsPrincipalArn=ALICE.replace("Alice", "Bob"), kmsRequestId="by-bob")
    encrypted = aws.encrypt(key, SECRET, **bob)
    condition = f"aws.principal={ALICE}"
    order = tmp_path / "order"
    cluster.propose("key", "grant", key, "--client=client", "--claim", condition, "--order-out", order)
    assert f"with claim {condition}" in cluster.operator("order", "show", order).decode()
    cluster.operator("order", "submit", order)
    # A renewal keeps the condition.
    cluster.operator("key", "grant", key, "--client", "client", "--days", "90")
    assert f"with claim {condition}" in cluster.operator("key", "access", key).decode()
    with pytest.raises(XksError, match=f"403 AccessDeniedException.*the claim {condition}.*by-bob"):
        aws.decrypt(key, encrypted, **bob)
    assert aws.decrypt(key, encrypted) == SECRET
    with cluster.grant_withdrawn(key), pytest.raises(XksError, match="403 AccessDeniedException"):
        aws.decrypt(key, encrypted)
    cluster.grant(key, "--per-day", "1")
    with pytest.raises(XksError, match="429 ThrottlingException"):
        for _ in range(10):
            aws.decrypt(key, encrypted)


def test_rotation_refresh_and_disabling(aws: XksClient, cluster: Cluster) -> None:
    key = cluster.create_key("wrap")
    old = aws.encrypt(key, SECRET)
    cluster.refresh(key)
    assert aws.decrypt(key, old) == SECRET
    cluster.rotate(key)
    eventually(lambda: aws.encrypt(key, SECRET)["ciphertextMetadata"] == b64(b"\1\0\0\0\2"))
    new = aws.encrypt(key, SECRET)
    assert aws.decrypt(key, old) == aws.decrypt(key, new) == SECRET
    with pytest.raises(XksError, match="400 InvalidCiphertextException"):
        aws.decrypt(key, old, ciphertextMetadata=new["ciphertextMetadata"])
    cluster.operator("key", "disable", key)
    with pytest.raises(XksError, match="400 InvalidStateException"):
        aws.decrypt(key, old)
    eventually(lambda: aws.describe(key)["keyStatus"] == "DISABLED")


def test_health_follows_the_quorum(aws: XksClient, cluster: Cluster, key: str) -> None:
    encrypted = aws.encrypt(key, SECRET)
    eventually(lambda: health(aws) == ["ACTIVE"] * 3)
    with cluster.nodes_stopped(3):
        eventually(lambda: health(aws) == ["DEGRADED", "DEGRADED", "UNAVAILABLE"])
        assert aws.decrypt(key, encrypted) == SECRET
    with cluster.quorum_lost():
        eventually(lambda: health(aws)[:41] == "503 DependencyTimeoutException: no quorum")
        with pytest.raises(XksError, match=r"503 DependencyTimeoutException.*node-2"):
            aws.decrypt(key, encrypted)
    assert eventually(lambda: aws.decrypt(key, encrypted)) == SECRET
    eventually(lambda: health(aws) == ["ACTIVE"] * 3)


def test_health_key_is_really_used(launch: Launcher, cluster: Cluster) -> None:
    key = cluster.create_key("wrap")
    aws, _ = start(launch, "--health-key", key, "--fleet-size", "2")
    assert eventually(aws.health)["xksProxyFleetSize"] == 2
    assert {entry["claims"]["aws.operation"] for entry in cluster.requests(key)} == {"KmsHealthCheck"}
    cluster.operator("key", "disable", key)
    eventually(lambda: "500 InternalException: the health key" in health(aws))


def test_credentials_rotate_without_a_restart(launch: Launcher, key: str) -> None:
    old, server = start(launch)
    path = launch.path / "credentials"
    old_section = path.read_text()
    assert XksClient.create(old.port, path, *PREFIX) == old
    new = XksClient.create(old.port, path, *PREFIX, "--name", "next")
    assert re.fullmatch("[A-Z2-7]{20,30} [A-Za-z0-9/+=]{43,64}", f"{new.access_key_id} {new.secret}")
    encrypted = eventually(lambda: new.encrypt(key, SECRET))
    assert old.decrypt(key, encrypted) == SECRET
    write_secret(path, path.read_text().removeprefix(old_section).replace("\n", "\r\n").encode("utf-16"))
    eventually(lambda: "401 Authentication" in health(old))
    assert new.decrypt(key, encrypted) == SECRET
    write_secret(path, "")
    eventually(lambda: "401 Authentication" in health(new))
    assert not any(secret in server.log() for secret in (old.secret, new.secret, b64(SECRET)))


def handshake(port: int, authority: Authority, certificate: Path | None) -> None:
    """Connects with TLS 1.2, in which a client learns of its rejection before the handshake ends."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.load_verify_locations(authority.path)
    if certificate:
        context.load_cert_chain(certificate)
    with socket.create_connection(("127.0.0.1", port), PATIENCE) as connection:
        context.wrap_socket(connection, server_hostname="127.0.0.1").close()


def test_mutual_tls_checks_authority_and_subject(launch: Launcher, key: str) -> None:
    subject = "cks.kms.eu-west-1.amazonaws.com"
    authority = Authority(launch.path)
    aws, _ = start(launch, *authority.mutual_tls(), "--tls-client-name", subject)
    kms = authority.issue(subject)

    def call(operation: str, fields: Json, *options: Argument) -> Json:
        url = f"https://127.0.0.1:{aws.port}{aws.path}/keys/{key}/{operation}"
        return json.loads(curl(aws, url, body(**fields), "--cacert", authority.path, "--cert", kms, *options))

    tls12 = ("--tls-max", "1.2", "--ciphers", "ECDHE-ECDSA-AES256-GCM-SHA384")
    encrypted = call("encrypt", {"plaintext": b64(SECRET)}, "--http1.1", *tls12)
    assert call("decrypt", encrypted, "--http2") == {"plaintext": b64(SECRET)}
    handshake(aws.port, authority, kms)
    other_region = authority.issue("cks.kms.us-east-1.amazonaws.com")
    for certificate in (None, other_region, Authority(launch.path, "other").issue(subject)):
        with pytest.raises((ssl.SSLError, ConnectionError)):
            handshake(aws.port, authority, certificate)


def test_restart_under_load(launch: Launcher, key: str) -> None:
    aws, server = start(launch)
    first = aws.encrypt(key, SECRET)

    def use() -> None:
        plaintext = os.urandom(32)
        assert aws.decrypt(key, aws.encrypt(key, plaintext)) == plaintext

    restart_under_load(server, use)
    assert aws.decrypt(key, first) == SECRET


def test_a_tag_restricts_the_usage(aws: XksClient, cluster: Cluster) -> None:
    key = cluster.create_key("wrap")
    encrypted = aws.encrypt(key, SECRET)

    def restrict(value: str, usage: list[str]) -> None:
        cluster.operator("key", "describe", key, f"--tag=xks:usage={value}")
        eventually(lambda: aws.describe(key)["keyUsage"] == usage)

    def refused() -> pytest.RaisesExc[XksError]:
        return pytest.raises(XksError, match="400 InvalidKeyUsageException")

    restrict("encrypt", ["ENCRYPT"])
    aws.encrypt(key, SECRET)
    with refused():
        aws.decrypt(key, encrypted)
    with refused():
        aws.encrypt(key, SECRET, ciphertextDataIntegrityValueAlgorithm="SHA_256")
    restrict("decrypt", ["DECRYPT"])
    assert aws.decrypt(key, encrypted) == SECRET
    with refused():
        aws.encrypt(key, SECRET)
    restrict("decrpyt", [])
    with refused():
        aws.decrypt(key, encrypted)


def test_required_claim_does_not_fail_health(launch: Launcher, cluster: Cluster) -> None:
    key = cluster.create_key("wrap")
    cluster.grant(key, "--claim", f"aws.key-arn={KEY_ARN}")
    aws, _ = start(launch, "--health-key", key)
    eventually(lambda: health(aws) == ["ACTIVE"] * 3)


def test_refusal_reaches_a_client_that_still_sends(launch: Launcher) -> None:
    authority = Authority(launch.path)
    certificate = authority.issue("server")
    aws, _ = start(launch, "--tls-cert", certificate, "--tls-key", certificate)
    for version in ("--http2", "--http1.1"):
        options = (version, "--cacert", authority.path, "-H", "Expect:", "--data-binary", "@-")
        for path, name in ((f"{aws.path}/health", "AuthenticationFailed"), ("/other", "InvalidUriPath")):
            url = f"https://127.0.0.1:{aws.port}{path}"
            answer = run(program("curl"), "-sS", *options, url, stdin=bytes(4 << 20)).stdout
            assert json.loads(answer)["errorName"] == f"{name}Exception"
