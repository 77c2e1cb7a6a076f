"""The AWS KMS door under a mandate. Two gateways share the cluster, and must agree."""

from __future__ import annotations

import hashlib
import hmac
import json
import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import aws_encryption_sdk
import boto3
import pytest
from aws_encryption_sdk.key_providers.kms import KMSMasterKey
from botocore.config import Config
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    load_der_private_key,
    load_der_public_key,
)

from authority import Authority
from harness import BIN, Argument, Cluster, Launcher, Server, eventually, free_port, program, run
from test_aws_kms import ARN, CONTEXT, ED25519, SECRET, outcome

UUID = r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}"
DAY = 24 * 3600


@dataclass
class Doors:
    launch: Launcher
    prefix: str

    def start(self, *options: Argument, manager: str = "gateway=aws-kms") -> Server:
        port = free_port()
        flags = ("--listen", f"127.0.0.1:{port}", "--credentials-file", self.launch.path / "credentials")
        naming = ("--key-prefix", self.prefix, "--account=111122223333", "--region=eu-west-1")
        return self.launch.gateway(
            "aws-kms", *flags, *naming, f"--key-manager={manager}", *options, endpoint=port
        )


def connect(server: Server, profile: str = "default") -> Any:
    session = boto3.Session(profile_name=profile, region_name="us-east-2")
    config = Config(retries={"total_max_attempts": 1})
    return session.client("kms", endpoint_url=f"http://127.0.0.1:{server.endpoint}", config=config)


@pytest.fixture(scope="module")
def doors(module_launch: Launcher, cluster: Cluster) -> Iterator[Doors]:
    credentials = module_launch.path / "credentials"
    for name in ("default", "app"):
        run(BIN / "quorate-gateway", "aws-credentials", "--credentials-file", credentials, "--name", name)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(credentials))
        yield Doors(module_launch, cluster.give_mandate())


@pytest.fixture(scope="module")
def first(doors: Doors) -> Server:
    return doors.start(manager="default")


@pytest.fixture(scope="module")
def kms(first: Server) -> Any:
    return connect(first)


@pytest.fixture(scope="module")
def other(doors: Doors) -> Any:
    return connect(doors.start("--uuid-key-ids", "--refresh-ms=1000"))


def create(kms: Any, **parameters: object) -> str:
    return kms.create_key(**parameters)["KeyMetadata"]["KeyId"]


@pytest.fixture(scope="module")
def key(kms: Any) -> str:
    return create(kms)


def test_life_of_a_key(kms: Any, other: Any) -> None:
    created = kms.create_key(Description="payroll")["KeyMetadata"]
    key = {"KeyId": created["KeyId"]}
    assert re.fullmatch(UUID, created["KeyId"]) and created["Arn"] == f"{ARN}:key/{created['KeyId']}"
    assert other.describe_key(**key)["KeyMetadata"] == created
    blob = kms.encrypt(**key, Plaintext=SECRET)["CiphertextBlob"]

    def expect(state: str, decryption: str) -> None:
        assert other.describe_key(**key)["KeyMetadata"]["KeyState"] == state
        assert outcome(other.decrypt, CiphertextBlob=blob) == decryption

    kms.update_key_description(**key, Description="wages")
    kms.disable_key(**key)
    expect("Disabled", "DisabledException")
    assert outcome(kms.rotate_key_on_demand, **key) == "DisabledException"
    assert outcome(kms.disable_key_rotation, **key) == "DisabledException"
    assert outcome(kms.cancel_key_deletion, **key) == "KMSInvalidStateException"
    kms.enable_key(**key)
    expect("Enabled", "ok")
    assert outcome(kms.schedule_key_deletion, **key, PendingWindowInDays=6) == "ValidationException"
    date = kms.schedule_key_deletion(**key, PendingWindowInDays=7)["DeletionDate"]
    assert (date - created["CreationDate"]).days == 7
    expect("PendingDeletion", "KMSInvalidStateException")
    for operation in (kms.enable_key, kms.schedule_key_deletion, kms.enable_key_rotation):
        assert outcome(operation, **key) == "KMSInvalidStateException"
    kms.cancel_key_deletion(**key)
    expect("Disabled", "DisabledException")
    assert other.describe_key(**key)["KeyMetadata"]["Description"] == "wages"


def test_refused_creation_leaves_no_key(kms: Any, key: str) -> None:
    before = kms.list_keys(Limit=1000)["Keys"]
    for parameters, error in (
        ({"KeySpec": "RSA_2048"}, "UnsupportedOperationException"),
        ({"KeySpec": "HMAC_256"}, "ValidationException"),
        ({"MultiRegion": True}, "UnsupportedOperationException"),
        ({"Origin": "EXTERNAL"}, "UnsupportedOperationException"),
        ({"XksKeyId": "a"}, "UnsupportedOperationException"),
        ({"Description": "a\nb"}, "ValidationException"),
        ({"Policy": "all for me"}, "MalformedPolicyDocumentException"),
        ({"Tags": [{"TagKey": "quorate:canaries", "TagValue": "1"}]}, "TagException"),
        ({"Tags": [{"TagKey": f"t{i}", "TagValue": "v"} for i in range(26)]}, "LimitExceededException"),
    ):
        assert outcome(kms.create_key, **parameters) == error
    assert kms.list_keys(Limit=1000)["Keys"] == before
    assert {"KeyId": key, "KeyArn": f"{ARN}:key/{key}"} in before


def test_only_managers_change_only_own_keys(
    doors: Doors, first: Server, kms: Any, cluster: Cluster, key: str
) -> None:
    app = connect(first, "app")
    assert outcome(app.encrypt, KeyId=key, Plaintext=SECRET) == "ok"
    assert outcome(app.disable_key, KeyId=key) == "AccessDeniedException"
    # The second name is that of a Transit door with the same prefix.
    foreign, neighbour = f"{cluster.give_mandate()}a", f"{doors.prefix}transit.1/a.1"
    for name in (foreign, neighbour):
        cluster.client("key", "create", name, "--purpose=decrypt")
        assert outcome(kms.disable_key, KeyId=name) == "AccessDeniedException"
    assert (
        outcome(kms.create_alias, AliasName=f"alias/{foreign}", TargetKeyId=key) == "AlreadyExistsException"
    )


def test_aliases_move_and_have_one_creator(kms: Any, other: Any, key: str) -> None:
    name, targets = "alias/" + "long/" * 50, (key, create(kms))
    with ThreadPoolExecutor() as pool:
        calls = [
            pool.submit(outcome, door.create_alias, AliasName=name, TargetKeyId=target)
            for door, target in zip((kms, other), targets, strict=True)
        ]
    results = [call.result() for call in calls]
    assert sorted(results) == ["AlreadyExistsException", "ok"]
    winner, loser = targets if results[0] == "ok" else targets[::-1]
    assert other.encrypt(KeyId=name, Plaintext=SECRET)["KeyId"] == f"{ARN}:key/{winner}"
    kms.update_alias(AliasName=name, TargetKeyId=loser)
    eventually(lambda: other.encrypt(KeyId=name, Plaintext=SECRET)["KeyId"] == f"{ARN}:key/{loser}")
    assert outcome(kms.disable_key, KeyId=name) == "NotFoundException"
    kms.delete_alias(AliasName=name)
    assert outcome(other.describe_key, KeyId=name) == "NotFoundException"
    assert outcome(kms.delete_alias, AliasName=name) == "NotFoundException"
    assert outcome(kms.create_alias, AliasName="alias/aws/s3", TargetKeyId=key) == "InvalidAliasNameException"
    for alias in (name, "alias/short"):
        kms.create_alias(AliasName=alias, TargetKeyId=loser)
    pages = other.get_paginator("list_aliases").paginate(KeyId=loser, PaginationConfig={"PageSize": 1})
    listed = sorted((a["AliasName"], a["TargetKeyId"]) for page in pages for a in page["Aliases"])
    assert listed == [(name, loser), ("alias/short", loser)]
    assert other.list_aliases(KeyId=winner)["Aliases"] == []


def test_alias_dates_follow_updates_as_spire_needs(
    kms: Any, cluster: Cluster, doors: Doors, key: str
) -> None:
    name, begun = "alias/SPIRE_SERVER/example_org/one/x509-CA-A", int(time.time())
    kms.create_alias(AliasName=name, TargetKeyId=key)
    listed = json.loads(cluster.client("--output=json", "key", "list", "--tag", f"aws-kms:alias={name[6:]}"))
    [marker] = set(re.findall(rf"{doors.prefix}alias/\w+", json.dumps(listed)))

    def dates() -> list[float]:
        [alias] = (a for a in kms.list_aliases(KeyId=key)["Aliases"] if a["AliasName"] == name)
        return [alias[field].timestamp() for field in ("CreationDate", "LastUpdatedDate") if field in alias]

    def repeat_after(*description: str) -> list[float]:
        cluster.client("key", "describe", marker, *description)
        kms.update_alias(AliasName=name, TargetKeyId=key)
        return dates()

    created, updated = dates()
    assert begun <= created == updated <= time.time()
    # The same target costs a marker one order a day.
    assert repeat_after(f"--tag=aws-kms:updated={begun - 3600}") == [created, begun - 3600]
    assert repeat_after(f"--tag=aws-kms:updated={begun - DAY}")[1] >= begun
    # An alias of an earlier release gets its dates with its next update.
    cluster.client("key", "describe", marker, "--untag=aws-kms:created", "--untag=aws-kms:updated")
    assert dates() == []
    assert [date >= begun for date in repeat_after("--description=old")] == [True, True]
    kms.delete_alias(AliasName=name)


def test_tags_and_the_open_policy_come_back(kms: Any, other: Any, key: str) -> None:
    tags = {"team": "hr", "cost centre": "Zürich", "empty": ""}
    kms.tag_resource(KeyId=key, Tags=[{"TagKey": name, "TagValue": value} for name, value in tags.items()])
    policy = json.loads(kms.get_key_policy(KeyId=key)["Policy"]) | {"Id": "mine" * 50}
    kms.put_key_policy(KeyId=key, Policy=json.dumps(policy))
    narrow = policy | {"Statement": [policy["Statement"][0] | {"Action": "kms:Encrypt"}]}
    assert (
        outcome(kms.put_key_policy, KeyId=key, Policy=json.dumps(narrow)) == "UnsupportedOperationException"
    )
    assert json.loads(other.get_key_policy(KeyId=key)["Policy"]) == policy
    assert {tag["TagKey"]: tag["TagValue"] for tag in other.list_resource_tags(KeyId=key)["Tags"]} == tags
    kms.untag_resource(KeyId=key, TagKeys=["team", "cost centre", "absent"])
    assert other.list_resource_tags(KeyId=key)["Tags"] == [{"TagKey": "empty", "TagValue": ""}]


def test_rotation_on_demand_and_by_schedule(doors: Doors, kms: Any, cluster: Cluster) -> None:
    key = create(kms)
    blob = kms.encrypt(KeyId=key, Plaintext=SECRET)["CiphertextBlob"]
    kms.rotate_key_on_demand(KeyId=key)
    kms.enable_key_rotation(KeyId=key, RotationPeriodInDays=90)
    assert kms.get_key_rotation_status(KeyId=key)["RotationPeriodInDays"] == 90
    # The schedule as it would be 90 days after it was enabled. A gateway checks it when it starts.
    since = int((time.time() - 90 * DAY) * 1000)
    cluster.client("key", "describe", f"{doors.prefix}key/{key}", f"--tag=aws-kms:rotation=90@{since}")
    later = doors.start()
    eventually(lambda: "rotated a key by its schedule" in later.log())
    later.stop()
    rotations = kms.list_key_rotations(KeyId=key)["Rotations"]
    assert [rotation["RotationType"] for rotation in rotations] == ["ON_DEMAND", "AUTOMATIC"]
    assert kms.get_key_rotation_status(KeyId=key)["NextRotationDate"].timestamp() == since // 1000 + 180 * DAY
    assert kms.decrypt(CiphertextBlob=blob)["KeyId"] == f"{ARN}:key/{key}"
    kms.disable_key_rotation(KeyId=key)
    assert not kms.get_key_rotation_status(KeyId=key)["KeyRotationEnabled"]


def test_mac_is_the_documented_construction(doors: Doors, kms: Any, cluster: Cluster, key: str) -> None:
    mac_key = create(kms, KeySpec="HMAC_384", KeyUsage="GENERATE_VERIFY_MAC")
    name = f"{doors.prefix}key/{mac_key}"
    request = {"KeyId": mac_key, "Message": b"invoice", "MacAlgorithm": "HMAC_SHA_384"}
    mac = kms.generate_mac(**request)["Mac"]
    options = (f"--key={name}", "--key-version=1", "--context=quorate.aws-kms=mac")
    secret = cluster.client("derive", *options, stdin=b"invoice")
    assert mac == hmac.digest(secret, b"HMAC_SHA_384", "sha384")
    assert outcome(kms.rotate_key_on_demand, KeyId=mac_key) == "UnsupportedOperationException"
    cluster.client("key", "rotate", name)
    assert kms.verify_mac(**request, Mac=mac)["MacValid"]
    for change, error in (
        ({"Message": b"invoicf"}, "KMSInvalidMacException"),
        ({"Mac": mac[:-1]}, "KMSInvalidMacException"),
        ({"MacAlgorithm": "HMAC_SHA_256"}, "InvalidKeyUsageException"),
        ({"KeyId": key}, "InvalidKeyUsageException"),
    ):
        assert outcome(kms.verify_mac, **request | {"Mac": mac} | change) == error
    kms.disable_key(KeyId=mac_key)
    assert outcome(kms.verify_mac, **request, Mac=mac) == "DisabledException"


def test_data_key_pairs_open_and_match(kms: Any, key: str) -> None:
    request = {"KeyId": key, "EncryptionContext": CONTEXT}
    sizes = {"RSA_2048": 2048, "ECC_NIST_P384": 384, "ECC_SECG_P256K1": 256, "ECC_NIST_EDWARDS25519": None}
    for spec, size in sizes.items():
        pair = kms.generate_data_key_pair(**request, KeyPairSpec=spec)
        opened = kms.decrypt(**request, CiphertextBlob=pair["PrivateKeyCiphertextBlob"])["Plaintext"]
        public = load_der_private_key(opened, None).public_key()
        assert opened == pair["PrivateKeyPlaintext"] and getattr(public, "key_size", None) == size
        assert public.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo) == pair["PublicKey"]


def test_operators_key_has_one_arn(kms: Any, other: Any, cluster: Cluster) -> None:
    name = cluster.create_key("wrap")
    # Stored messages contain this id, so the test states its derivation.
    digest = hashlib.sha256(b"quorate aws-kms name\0" + name.encode()).hexdigest()
    variant = "89ab"[int(digest[16], 16) & 3]
    uuid = f"{digest[:8]}-{digest[8:12]}-4{digest[13:16]}-{variant}{digest[17:20]}-{digest[20:29]}000"
    for door, own in ((other, uuid), (kms, name)):
        for key_id in (uuid, name, f"alias/{name}", f"arn:aws:kms:us-east-1:000000000000:alias/{name}"):
            encrypted = door.encrypt(KeyId=key_id, Plaintext=SECRET)
            decrypted = door.decrypt(CiphertextBlob=encrypted["CiphertextBlob"])
            assert encrypted["KeyId"] == decrypted["KeyId"] == f"{ARN}:key/{own}"
    foreign = f"arn:aws:kms:eu-west-1:000000000000:key/{uuid}"
    assert outcome(other.encrypt, KeyId=foreign, Plaintext=SECRET) == "NotFoundException"
    sdk = aws_encryption_sdk.EncryptionSDKClient()
    for arn in (f"arn:aws:kms:us-east-1:000000000000:key/{name}", f"{ARN}:key/{uuid}"):
        message, _ = sdk.encrypt(source=SECRET, key_provider=KMSMasterKey(key_id=arn, client=kms))
        assert sdk.decrypt(source=message, key_provider=KMSMasterKey(key_id=arn, client=other))[0] == SECRET


def test_public_key_never_changes_behind_an_arn(kms: Any, other: Any, cluster: Cluster) -> None:
    name = cluster.create_key("sign")
    old = kms.get_public_key(KeyId=name)
    request = {"Message": SECRET, **ED25519}
    old_signature = kms.sign(KeyId=old["KeyId"], **request)["Signature"]
    cluster.rotate(name)
    new = kms.get_public_key(KeyId=name)
    assert re.fullmatch(f"{ARN}:key/{UUID}", new["KeyId"]) and new["KeyId"] != old["KeyId"]
    for answer in (old, new):
        assert other.get_public_key(KeyId=answer["KeyId"])["PublicKey"] == answer["PublicKey"]
    assert outcome(kms.sign, KeyId=old["KeyId"], **request) == "KMSInvalidStateException"
    signature = other.sign(KeyId=new["KeyId"], **request)["Signature"]
    load_der_public_key(new["PublicKey"]).verify(signature, SECRET)
    verification = request | {"Signature": old_signature}
    assert outcome(other.verify, KeyId=old["KeyId"], **verification) == "ok"
    assert outcome(other.verify, KeyId=new["KeyId"], **verification) == "KMSInvalidSignatureException"
    cluster.operator("key", "disable", name, "--version", "1")
    eventually(lambda: outcome(other.get_public_key, KeyId=old["KeyId"]) == "DisabledException")


def test_cosign_creates_a_key_and_signs(doors: Doors, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    certificate = authority.issue("server")
    server = doors.start("--tls-cert", certificate, "--tls-key", certificate)
    env = {"AWS_REGION": "eu-west-1", "AWS_CA_BUNDLE": str(authority.path)}
    reference = f"awskms://127.0.0.1:{server.endpoint}/alias/cosign"

    def cosign(*arguments: str) -> None:
        run(program("cosign"), *arguments, env=env, cwd=tmp_path)

    (tmp_path / "blob").write_bytes(SECRET)
    cosign("signing-config", "create", "--out=no-log.json")
    cosign("trusted-root", "create", "--out=no-roots.json")
    cosign("generate-key-pair", f"--kms={reference}")
    files = ("--trusted-root=no-roots.json", "--bundle=bundle.json", "blob")
    cosign("sign-blob", f"--key={reference}", "--signing-config=no-log.json", *files)
    cosign("verify-blob", "--key=cosign.pub", "--insecure-ignore-tlog", *files)
    server.stop()
