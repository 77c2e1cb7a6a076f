"""The JSON API of AWS KMS, with boto3, the AWS CLI, the AWS Encryption SDK, SOPS and curl."""

from __future__ import annotations

import base64
import hashlib
import json
import os
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import aws_encryption_sdk
import boto3
import pytest
from aws_encryption_sdk.exceptions import AWSEncryptionSDKClientError
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.exceptions import ClientError
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import load_der_public_key

from harness import BIN, Cluster, Launcher, Server, eventually, free_port, program, restart_under_load, run

SECRET = b"password: hunter2\n"
ARN = "arn:aws:kms:eu-west-1:111122223333"
CONTEXT = {"app": "payroll"}
ED25519 = {"SigningAlgorithm": "ED25519_SHA_512"}


@pytest.fixture(scope="module", autouse=True)
def gateway(module_launch: Launcher) -> Iterator[Server]:
    """Starts a gateway and points all AWS clients at it. They read the gateway's own file of credentials."""
    port = free_port()
    credentials = module_launch.path / "credentials"
    for name in ("default", "intern"):
        run(BIN / "quorate-gateway", "aws-credentials", "--credentials-file", credentials, "--name", name)
    flags = ("--listen", f"127.0.0.1:{port}", "--credentials-file", credentials, "--refresh-ms", "500")
    with pytest.MonkeyPatch.context() as patch:
        for variable in ("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_KMS"):
            patch.setenv(variable, f"http://127.0.0.1:{port}")
        patch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(credentials))
        patch.setenv("AWS_DEFAULT_REGION", "eu-west-1")
        patch.setenv("AWS_MAX_ATTEMPTS", "1")
        yield module_launch.gateway("aws-kms", *flags, endpoint=port)


def connect(**session: str) -> Any:
    return boto3.Session(**session).client("kms", endpoint_url=os.environ["AWS_ENDPOINT_URL_KMS"])


def outcome(operation: Callable[..., object], **parameters: object) -> str:
    """Returns the name of a call's exception, or `ok`."""
    try:
        operation(**parameters)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "ok"


@pytest.fixture(scope="module")
def kms(gateway: Server) -> Any:
    return connect()


@pytest.fixture(scope="module")
def key(cluster: Cluster) -> str:
    return cluster.create_key("wrap")


@pytest.fixture(scope="module")
def other_key(cluster: Cluster) -> str:
    name = cluster.create_key("decrypt")
    cluster.operator("key", "describe", name, "--alias", "kms-alias", "--tag", "team=hr")
    return name


@dataclass
class Tool:
    """A real client that encrypts and decrypts with one key."""

    encrypt: Callable[[bytes], bytes]
    decrypt: Callable[[bytes], bytes]


def with_boto3(arn: str) -> Tool:
    kms = connect()
    return Tool(
        lambda data: kms.encrypt(KeyId=arn, Plaintext=data, EncryptionContext=CONTEXT)["CiphertextBlob"],
        lambda data: kms.decrypt(CiphertextBlob=data, EncryptionContext=CONTEXT)["Plaintext"],
    )


def with_encryption_sdk(arn: str) -> Tool:
    sdk = aws_encryption_sdk.EncryptionSDKClient()
    provider = aws_encryption_sdk.key_providers.kms.KMSMasterKey(key_id=arn, client=connect())
    return Tool(
        lambda data: sdk.encrypt(source=data, key_provider=provider, encryption_context=CONTEXT)[0],
        lambda data: sdk.decrypt(source=data, key_provider=provider)[0],
    )


def with_sops(arn: str) -> Tool:
    sops = program("sops")
    file = ("--filename-override", "secrets.yaml")
    recipient = ("--kms", arn, "--encryption-context", "app:payroll")
    return Tool(
        lambda data: run(sops, "encrypt", *recipient, *file, stdin=data).stdout,
        lambda data: run(sops, "decrypt", *file, stdin=data).stdout,
    )


def with_cli(arn: str) -> Tool:
    def kms(*arguments: str, stdin: bytes) -> bytes:
        endpoint = f"--endpoint-url={os.environ['AWS_ENDPOINT_URL_KMS']}"
        options = (endpoint, f"--key-id={arn}", "--encryption-context", "app=payroll", "--output=text")
        command = (program("aws"), "kms", *arguments, "fileb:///dev/stdin", *options)
        return base64.b64decode(run(*command, stdin=stdin).stdout)

    return Tool(
        lambda data: kms("encrypt", "--query=CiphertextBlob", "--plaintext", stdin=data),
        lambda data: kms("decrypt", "--query=Plaintext", "--ciphertext-blob", stdin=data),
    )


def curl(operation: str, **parameters: object) -> dict[str, str]:
    credential = boto3.Session().get_credentials()
    command = [program("curl"), "-sS", "--fail-with-body", "--aws-sigv4", "aws:amz:eu-west-1:kms"]
    command += ["-u", f"{credential.access_key}:{credential.secret_key}"]
    command += ["-H", f"X-Amz-Target: TrentService.{operation}"]
    result = run(*command, "-d", json.dumps(parameters), os.environ["AWS_ENDPOINT_URL_KMS"], check=False)
    if result.returncode != 0:
        raise RuntimeError((result.stderr + result.stdout).decode())
    return json.loads(result.stdout)


def with_curl(arn: str) -> Tool:
    def call(operation: str, source: str, target: str, data: bytes) -> bytes:
        field = {source: base64.b64encode(data).decode()}
        return base64.b64decode(curl(operation, KeyId=arn, EncryptionContext=CONTEXT, **field)[target])

    return Tool(
        lambda data: call("Encrypt", "Plaintext", "CiphertextBlob", data),
        lambda data: call("Decrypt", "CiphertextBlob", "Plaintext", data),
    )


def failure_text(tool: Tool, ciphertext: bytes, caplog: pytest.LogCaptureFixture) -> str:
    """Returns what a user sees of a failed decryption. The Encryption SDK only logs the cause."""
    caplog.clear()
    with pytest.raises((ClientError, RuntimeError, AWSEncryptionSDKClientError)) as failure:
        tool.decrypt(ciphertext)
    # SOPS breaks its messages into lines that begin with a bar.
    return " ".join(f"{failure.value} {caplog.text}".replace("|", "").split())


@pytest.mark.parametrize(
    "make_tool",
    [with_boto3, with_encryption_sdk, with_sops, pytest.param(with_cli, marks=pytest.mark.large), with_curl],
)
def test_client_through_the_life_of_a_key(
    cluster: Cluster, gateway: Server, make_tool: Callable[[str], Tool], caplog: pytest.LogCaptureFixture
) -> None:
    key = cluster.create_key("wrap")
    tool = make_tool(f"{ARN}:key/{key}")
    ciphertext = tool.encrypt(SECRET)
    assert b"hunter2" not in ciphertext
    cluster.refresh(key)
    cluster.rotate(key)
    assert tool.decrypt(ciphertext) == SECRET

    cluster.grant(key, "--context", "app=crm")
    refusal = failure_text(tool, ciphertext, caplog)
    assert "AccessDeniedException" in refusal and "app=crm" in refusal
    cluster.grant(key, "--context", "app=payroll")
    with cluster.quorum_lost():
        outage = failure_text(tool, ciphertext, caplog)
        assert "DependencyTimeoutException" in outage and "node-2" in outage
    assert eventually(lambda: tool.decrypt(ciphertext)) == SECRET

    def use() -> None:
        assert tool.decrypt(tool.encrypt(SECRET)) == SECRET

    # The CLI has the HTTP client of boto3, and takes a second to start.
    if make_tool is not with_cli:
        restart_under_load(gateway, use, workers=2)


def test_all_forms_of_a_key_id(kms: Any, other_key: str) -> None:
    own = "arn:aws:kms:eu-west-1:000000000000"
    forms = {
        other_key: own,
        "alias/kms-alias": own,
        f"{ARN}:key/{other_key}": ARN,
        f"{ARN}:alias/kms-alias": ARN,
    }
    for key_id, prefix in forms.items():
        encrypted = kms.encrypt(KeyId=key_id, Plaintext=bytes(4096))
        decrypted = kms.decrypt(KeyId=key_id, CiphertextBlob=encrypted["CiphertextBlob"])
        assert encrypted["KeyId"] == decrypted["KeyId"] == f"{prefix}:key/{other_key}"
        assert decrypted["Plaintext"] == bytes(4096)


def test_blobs_are_ordinary_ciphertexts(kms: Any, cluster: Cluster, key: str) -> None:
    blob = kms.encrypt(KeyId=key, Plaintext=SECRET, EncryptionContext=CONTEXT)["CiphertextBlob"]
    assert cluster.client("decrypt", "--context", "app=payroll", stdin=blob) == SECRET
    blob = cluster.client("encrypt", "--key", key, stdin=SECRET)
    assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == SECRET


def test_decryption_checks_context_key_and_bytes(kms: Any, key: str, other_key: str) -> None:
    context = {"név": 'a "b"\n=,', "empty": ""}
    for own, other in ((key, other_key), (other_key, key)):
        blob = kms.encrypt(KeyId=own, Plaintext=SECRET, EncryptionContext=context)["CiphertextBlob"]
        valid = {"CiphertextBlob": blob, "EncryptionContext": context}
        assert kms.decrypt(**valid)["Plaintext"] == SECRET
        assert outcome(kms.decrypt, **valid, KeyId=other) == "IncorrectKeyException"
        for change in ({"EncryptionContext": {}}, {"CiphertextBlob": blob[:-1]}, {"CiphertextBlob": b"junk"}):
            assert outcome(kms.decrypt, **valid | change) == "InvalidCiphertextException"


def test_data_keys_and_reencryption(kms: Any, key: str, other_key: str) -> None:
    for size, length in (
        ({"KeySpec": "AES_128"}, 16),
        ({"KeySpec": "AES_256"}, 32),
        ({"NumberOfBytes": 1024}, 1024),
    ):
        data_key = kms.generate_data_key(KeyId=key, **size)
        assert len(data_key["Plaintext"]) == length
        destination = {"DestinationKeyId": other_key, "DestinationEncryptionContext": CONTEXT}
        moved = kms.re_encrypt(CiphertextBlob=data_key["CiphertextBlob"], **destination)
        assert moved["SourceKeyId"] == data_key["KeyId"]
        decrypted = kms.decrypt(
            CiphertextBlob=moved["CiphertextBlob"], KeyId=other_key, EncryptionContext=CONTEXT
        )
        assert decrypted["Plaintext"] == data_key["Plaintext"]
    first, second = (kms.generate_random(NumberOfBytes=24)["Plaintext"] for _ in range(2))
    assert len(first) == 24 and first != second


def test_curl_gets_a_data_key_without_plaintext(key: str) -> None:
    """boto3 would hide a field that its model lacks."""
    answer = curl("GenerateDataKeyWithoutPlaintext", KeyId=key, KeySpec="AES_256")
    assert set(answer) == {"KeyId", "CiphertextBlob"}
    answer = curl("GenerateDataKeyPairWithoutPlaintext", KeyId=key, KeyPairSpec="ECC_NIST_P256")
    assert set(answer) == {"KeyId", "KeyPairSpec", "PublicKey", "PrivateKeyCiphertextBlob"}


def test_stored_values_follow_a_rotation(kms: Any, cluster: Cluster, tmp_path: Path) -> None:
    key, file = cluster.create_key("wrap"), tmp_path / "secrets.yaml"
    sops = with_sops(f"{ARN}:key/{key}")
    file.write_bytes(sops.encrypt(SECRET))
    blob = kms.encrypt(KeyId=key, Plaintext=SECRET)["CiphertextBlob"]
    request = {"KeyId": cluster.create_key("derive"), "Message": SECRET, "MacAlgorithm": "HMAC_SHA_256"}
    made = kms.generate_mac(**request)
    cluster.rotate(key)
    cluster.rotate(request["KeyId"])

    eventually(lambda: kms.generate_mac(**request)["KeyId"] != made["KeyId"])
    assert kms.verify_mac(**request, Mac=made["Mac"])["KeyId"] == made["KeyId"]
    newest = request | {"KeyId": kms.generate_mac(**request)["KeyId"]}
    assert outcome(kms.verify_mac, **newest, Mac=made["Mac"]) == "KMSInvalidMacException"
    assert kms.verify_mac(**request | {"KeyId": made["KeyId"]}, Mac=made["Mac"])["MacValid"]
    eventually(lambda: kms.list_key_rotations(KeyId=key)["Rotations"] != [])
    moved = kms.re_encrypt(CiphertextBlob=blob, DestinationKeyId=key)["CiphertextBlob"]
    run("sops", "rotate", "-i", file)
    cluster.operator("key", "disable", key, "--version=1")
    assert kms.decrypt(CiphertextBlob=moved)["Plaintext"] == sops.decrypt(file.read_bytes()) == SECRET


def test_signatures_verify_elsewhere_and_after_rotation(kms: Any, cluster: Cluster) -> None:
    key = cluster.create_key("sign")
    request = {"KeyId": key, "Message": os.urandom(4096), **ED25519}

    def sign() -> bytes:
        signature = kms.sign(**request)["Signature"]
        load_der_public_key(kms.get_public_key(KeyId=key)["PublicKey"]).verify(signature, request["Message"])
        return signature

    old = sign()
    cluster.rotate(key)
    for signature in (sign(), old):
        assert kms.verify(**request, Signature=signature)["SignatureValid"]
    assert outcome(kms.verify, **request | {"Message": b"x"}, Signature=old) == "KMSInvalidSignatureException"
    assert outcome(kms.sign, **request | {"SigningAlgorithm": "ECDSA_SHA_256"}) == "InvalidKeyUsageException"
    assert outcome(kms.sign, **request, MessageType="DIGEST") == "ValidationException"
    assert outcome(kms.encrypt, KeyId=key, Plaintext=SECRET) == "InvalidKeyUsageException"
    assert kms.describe_key(KeyId=key)["KeyMetadata"]["SigningAlgorithms"] == ["ED25519_SHA_512"]
    cluster.operator("key", "disable", key, "--version", "1")
    eventually(lambda: outcome(kms.verify, **request, Signature=old) == "DisabledException")


@pytest.mark.usefixtures("curve_keys")
@pytest.mark.parametrize(
    ("name", "spec", "curve"),
    [("p256", "ECC_NIST_P256", "secp256r1"), ("secp256k1", "ECC_SECG_P256K1", "secp256k1")],
)
def test_ecdsa_signs_messages_and_digests(
    kms: Any, cluster: Cluster, name: str, spec: str, curve: str
) -> None:
    answer = kms.get_public_key(KeyId=name)
    for described in (answer, kms.describe_key(KeyId=name)["KeyMetadata"]):
        assert (described["KeySpec"], described["SigningAlgorithms"]) == (spec, ["ECDSA_SHA_256"])
    public = load_der_public_key(answer["PublicKey"])
    assert public.curve.name == curve
    raw = {"KeyId": name, "SigningAlgorithm": "ECDSA_SHA_256", "Message": SECRET}
    digest = raw | {"Message": hashlib.sha256(SECRET).digest(), "MessageType": "DIGEST"}
    for signed, verified in ((raw, digest), (digest, raw)):
        signature = kms.sign(**signed)["Signature"]
        public.verify(signature, SECRET, ECDSA(SHA256()))
        assert kms.verify(**verified, Signature=signature)["SignatureValid"]
    for change in ({"Message": b"x", "Signature": signature}, {"Signature": signature[:-1]}):
        assert outcome(kms.verify, **raw | change) == "KMSInvalidSignatureException"
    assert outcome(kms.sign, **raw, MessageType="DIGEST") == "ValidationException"
    assert outcome(kms.sign, **raw | ED25519) == "InvalidKeyUsageException"
    with cluster.digests_withdrawn(name):
        assert (outcome(kms.sign, **raw), outcome(kms.sign, **digest)) == ("ok", "AccessDeniedException")


def test_nodes_decide_by_credential_also_dry_runs(kms: Any, cluster: Cluster) -> None:
    key = cluster.create_key("wrap")
    cluster.grant(key, "--claim", "aws.credential=default")
    encrypted = kms.encrypt(KeyId=key, Plaintext=SECRET)
    request = {"CiphertextBlob": encrypted["CiphertextBlob"]}
    intern = connect(profile_name="intern")
    assert outcome(intern.decrypt, **request) == "AccessDeniedException"
    assert outcome(intern.decrypt, **request, DryRun=True) == "AccessDeniedException"
    assert outcome(kms.decrypt, **request, DryRun=True) == "DryRunOperationException"
    logged = [entry["claims"] for entry in cluster.requests(key)]
    expected = {"gateway": "aws-kms", "aws.credential": "default", "aws.operation": "Encrypt"}
    expected["wrap.direction"] = "encrypt"
    assert expected | {"aws.request-id": encrypted["ResponseMetadata"]["RequestId"]} in logged
    assert any("aws.dry-run" in claims for claims in logged)


def test_states_of_a_key(kms: Any, cluster: Cluster) -> None:
    key = cluster.create_key("decrypt")
    blob = kms.encrypt(KeyId=key, Plaintext=SECRET)["CiphertextBlob"]

    def expect(state: str, error: str) -> None:
        assert kms.describe_key(KeyId=key)["KeyMetadata"]["KeyState"] == state
        assert outcome(kms.decrypt, CiphertextBlob=blob) == error
        eventually(lambda: outcome(kms.encrypt, KeyId=key, Plaintext=SECRET) == error)

    expect("Enabled", "ok")
    cluster.operator("key", "disable", key)
    expect("Disabled", "DisabledException")
    cluster.operator("key", "schedule-deletion", key, "--yes")
    expect("PendingDeletion", "KMSInvalidStateException")


def test_listings_have_pages(kms: Any, key: str, other_key: str) -> None:
    keys = kms.list_keys(Limit=1000)["Keys"]
    assert {key, other_key} <= {entry["KeyId"] for entry in keys}
    pages = kms.get_paginator("list_keys").paginate(PaginationConfig={"PageSize": len(keys) - 1})
    assert [page["Keys"] for page in pages] == [keys[:-1], keys[-1:]]
    assert [alias["AliasName"] for alias in kms.list_aliases(KeyId=other_key)["Aliases"]] == [
        "alias/kms-alias"
    ]
    assert kms.list_aliases(KeyId=key)["Aliases"] == []
    assert kms.list_resource_tags(KeyId=other_key)["Tags"] == [{"TagKey": "team", "TagValue": "hr"}]


def test_mistakes_have_their_documented_names(kms: Any, key: str) -> None:
    for change, error in (
        ({"KeyId": "missing"}, "NotFoundException"),
        ({"KeyId": "alias/aws/s3"}, "NotFoundException"),
        ({"KeyId": "arn:aws:s3:::bucket"}, "InvalidArnException"),
        ({"Plaintext": bytes(4097)}, "ValidationException"),
        ({"EncryptionContext": {"a": "b" * 1025}}, "ValidationException"),
        ({"EncryptionAlgorithm": "RSAES_OAEP_SHA_256"}, "InvalidKeyUsageException"),
    ):
        assert outcome(kms.encrypt, **{"KeyId": key, "Plaintext": SECRET} | change) == error
    for size in ({}, {"NumberOfBytes": 1025}, {"NumberOfBytes": 32, "KeySpec": "AES_256"}):
        assert outcome(kms.generate_data_key, KeyId=key, **size) == "ValidationException"


def test_unsupported_features_are_refused_by_name(kms: Any, key: str) -> None:
    unsupported = kms.exceptions.UnsupportedOperationException
    with pytest.raises(unsupported, match=r"CreateKey is not supported.*quorate key create"):
        kms.create_key()
    with pytest.raises(unsupported, match="Recipient is not supported"):
        kms.generate_data_key(KeyId=key, KeySpec="AES_256", Recipient={"AttestationDocument": b"x"})
    with pytest.raises(unsupported, match=r"RotateKeyOnDemand is not supported.*--key-prefix"):
        kms.rotate_key_on_demand(KeyId=key)
    with pytest.raises(RuntimeError, match="EncryptionContext is not supported"):
        curl("GenerateRandom", NumberOfBytes=1, EncryptionContext=CONTEXT)


def test_wrong_credentials_get_401() -> None:
    known = boto3.Session().get_credentials().access_key
    for key_id, error in ((known, "InvalidSignatureException"), ("STRANGER", "UnrecognizedClientException")):
        with pytest.raises(ClientError, match=error) as failure:
            connect(aws_access_key_id=key_id, aws_secret_access_key="wrong").list_keys()
        assert failure.value.response["ResponseMetadata"]["HTTPStatusCode"] == 401


def test_printed_profile_is_the_stored_one(tmp_path: Path) -> None:
    path = tmp_path / "credentials"
    assert (
        run(BIN / "quorate-gateway", "aws-credentials", "--credentials-file", path).stdout
        == path.read_bytes()
    )
    assert path.stat().st_mode & 0o777 == 0o600


def test_labels_of_other_doors_are_refused(kms: Any, cluster: Cluster, key: str) -> None:
    seed = cluster.client("encrypt", "--key", key, "--context=protocol=kubernetes-kms-v2", stdin=SECRET)
    context = {"protocol": "kubernetes-kms-v2"}
    assert outcome(kms.decrypt, CiphertextBlob=seed, EncryptionContext=context) == "AccessDeniedException"


def test_public_key_encrypts_after_restart_in_outage(kms: Any, cluster: Cluster, gateway: Server) -> None:
    request = {"KeyId": cluster.create_key(), "Plaintext": SECRET}
    kms.encrypt(**request)
    with cluster.unreachable():
        gateway.restart()
        blob = connect().encrypt(**request)["CiphertextBlob"]
    assert eventually(lambda: kms.decrypt(CiphertextBlob=blob))["Plaintext"] == SECRET


def test_changed_host_is_named_under_capitalized_headers(gateway: Server) -> None:
    request = AWSRequest("POST", "http://kms.test/", {"X-Amz-Target": "TrentService.ListKeys"}, b"{}")
    SigV4Auth(boto3.Session().get_credentials(), "kms", "eu-west-1").add_auth(request)
    headers = [f"-H{name}: {value}" for name, value in request.headers.items()]
    call = (program("curl"), "-si", *headers, "-d{}", f"http://127.0.0.1:{gateway.endpoint}/")
    assert b"no proxy changes the Host header" in run(*call).stdout
    # MongoDB's libmongocrypt finds the length only in this spelling.
    assert re.match(rb"(?s)HTTP/1.1 200 .*\r\nContent-Length: ", run(*call, "-HHost: kms.test").stdout)
