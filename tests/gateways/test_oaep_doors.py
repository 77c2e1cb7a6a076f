"""RSA-OAEP keys at Transit and AWS's API, and at the doors that must refuse them.

A real OpenBao has made the key. It and OpenSSL, through `cryptography`, judge the ciphertexts.
"""

from __future__ import annotations

import json
from base64 import b64decode
from typing import Any

import boto3
import grpc
import hvac
import pytest
from botocore.exceptions import ClientError
from cryptography.hazmat.primitives.asymmetric.padding import MGF1, OAEP, PKCS1v15
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey, RSAPublicKey
from cryptography.hazmat.primitives.hashes import SHA1, SHA256
from cryptography.hazmat.primitives.serialization import (
    load_der_public_key,
    load_pem_private_key,
    load_pem_public_key,
)

from harness import BIN, PATIENCE, RSA, Cluster, Launcher, eventually, free_port, program, run, write_secret
from transit_client import TOKEN, Transit, b64, payload, start_gateway
from xks_client import XksClient, XksError

KEY = "doors-oaep"
SECRET = b"the data key of a volume"
PLAINTEXT = {"plaintext": b64(SECRET)}
OAEP_256 = OAEP(MGF1(SHA256()), SHA256(), None)
PADDINGS = {"RSAES_OAEP_SHA_1": OAEP(MGF1(SHA1()), SHA1(), None), "RSAES_OAEP_SHA_256": OAEP_256}
SHA_256 = {"EncryptionAlgorithm": "RSAES_OAEP_SHA_256"}

pytestmark = pytest.mark.usefixtures("private")


@pytest.fixture(scope="module")
def bao(module_launch: Launcher) -> Transit:
    port, _ = free_port(), free_port()  # OpenBao takes the next port for its cluster.
    options = ("-dev-no-store-token", f"-dev-root-token-id={TOKEN}", f"-dev-listen-address=127.0.0.1:{port}")
    bao = Transit(module_launch.server(program("bao"), "server", "-dev", *options, endpoint=port))
    eventually(lambda: "Root Token" in bao.server.log())
    bao.write("/sys/mounts/transit", type="transit")
    bao.write(f"keys/{KEY}", type="rsa-2048", exportable=True)
    return bao


@pytest.fixture(scope="module")
def private(bao: Transit, cluster: Cluster, module_launch: Launcher) -> RSAPrivateKey:
    """Moves OpenBao's key into the cluster."""
    pem = read(bao, f"export/encryption-key/{KEY}")["keys"]["1"]
    source = write_secret(module_launch.path / "old.pem", pem)
    cluster.operator("key", "import", KEY, "--purpose=decrypt", "--from", source, "--client=client", "--yes")
    key = load_pem_private_key(pem.encode(), None)
    assert isinstance(key, RSAPrivateKey)
    return key


@pytest.fixture(scope="module")
def transit(module_launch: Launcher) -> Transit:
    return start_gateway(module_launch)


@pytest.fixture(scope="module")
def kms(module_launch: Launcher, cluster: Cluster) -> Any:
    port = free_port()
    credentials = module_launch.path / "credentials"
    run(BIN / "quorate-gateway", "aws-credentials", "--credentials-file", credentials, "--name", "default")
    flags = (f"--listen=127.0.0.1:{port}", f"--credentials-file={credentials}", "--refresh-ms=500")
    module_launch.gateway(
        "aws-kms", *flags, f"--key-prefix={cluster.give_mandate()}", "--key-manager=default", endpoint=port
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(credentials))
        patch.setenv("AWS_MAX_ATTEMPTS", "1")
        return boto3.Session(region_name="eu-west-1").client("kms", endpoint_url=f"http://127.0.0.1:{port}")


@pytest.fixture(scope="module")
def symmetric(cluster: Cluster) -> str:
    return cluster.create_key("wrap")


def read(transit: Transit, path: str) -> Any:
    return transit.request("GET", path).json()["data"]


def refusal(call: Any, **parameters: Any) -> str:
    with pytest.raises(ClientError) as caught:
        call(**parameters)
    return "{Code}: {Message}".format(**caught.value.response["Error"])


def bad_ciphertexts(public: RSAPublicKey) -> list[bytes]:
    """Returns a ciphertext for each way of failing: length, range, first byte, hash, label and padding."""
    good, modulus = public.encrypt(SECRET, OAEP_256), public.public_numbers().n
    return [
        good[:-1],
        b"\0" + good,
        modulus.to_bytes(256),
        pow(1 << 2040, 65537, modulus).to_bytes(256),
        good[:-1] + bytes([good[-1] ^ 1]),
        public.encrypt(SECRET, PADDINGS["RSAES_OAEP_SHA_1"]),
        public.encrypt(SECRET, OAEP(MGF1(SHA256()), SHA256(), b"label")),
        public.encrypt(SECRET, PKCS1v15()),
    ]


def test_transit_shows_the_key_as_openbao_does(transit: Transit, bao: Transit) -> None:
    ours, theirs = (read(server, f"keys/{KEY}") for server in (transit, bao))
    assert ours.keys() == theirs.keys()
    different = {field for field in ours if ours[field] != theirs[field]}
    assert different == {"supports_signing", "exportable", "imported_key", "keys"}
    assert ours["keys"]["1"] | {"creation_time": ""} == theirs["keys"]["1"] | {"creation_time": ""}
    for path in (f"export/public-key/{KEY}", f"export/public-key/{KEY}/latest?format=der"):
        assert read(transit, path) == read(bao, path)
    assert KEY in read(transit, "keys?list=true")["keys"]
    assert transit.write(f"keys/{KEY}", type="rsa-2048")["type"] == "rsa-2048"


def test_transit_and_openbao_open_each_others_ciphertexts(transit: Transit, bao: Transit) -> None:
    engines = [hvac.Client(server.url, TOKEN).secrets.transit for server in (transit, bao)]
    for writer, reader in (engines, engines[::-1]):
        for message in (b"", bytes(range(190))):
            ciphertext = writer.encrypt_data(KEY, plaintext=b64(message))["data"]["ciphertext"]
            assert reader.decrypt_data(KEY, ciphertext=ciphertext)["data"] == {"plaintext": b64(message)}
        data_key = writer.generate_data_key(KEY, "plaintext", bits=512)["data"]
        rewrapped = reader.rewrap_data(KEY, data_key["ciphertext"])["data"]["ciphertext"]
        assert rewrapped != data_key["ciphertext"]
        assert writer.decrypt_data(KEY, ciphertext=rewrapped)["data"]["plaintext"] == data_key["plaintext"]


def test_transit_batches_have_one_error(transit: Transit, private: RSAPrivateKey) -> None:
    messages = [b"first", bytes(191), b"last"]
    body = {"batch_input": [{"plaintext": b64(m)} for m in messages], "partial_failure_response_code": 200}
    first, long, last = transit.write(f"encrypt/{KEY}", **body)["batch_results"]
    assert "190" in long["error"] and "ciphertext" not in long
    assert [private.decrypt(payload(row["ciphertext"]), OAEP_256) for row in (first, last)] == messages[::2]

    bad = [{"ciphertext": f"vault:v1:{b64(data)}"} for data in bad_ciphertexts(private.public_key())]
    items = [{"ciphertext": first["ciphertext"]}, *bad, {"ciphertext": last["ciphertext"]}]
    response = transit.request("PUT", f"decrypt/{KEY}", {"batch_input": items})
    opened, rewrapped = response.json()["data"], transit.write(f"rewrap/{KEY}", batch_input=items)
    assert response.status_code == 400
    assert [b64decode(row["plaintext"]) for row in opened["batch_results"] if row["plaintext"]] == messages[
        ::2
    ]
    errors = {row["error"] for data in (opened, rewrapped) for row in data["batch_results"][1:-1]}
    for item in (bad[0], bad[-1]):
        response = transit.request("PUT", f"decrypt/{KEY}", item)
        assert response.status_code == 400
        errors.update(response.json()["errors"])
    assert len(errors) == 1 and errors.pop().startswith("failed to RSA decrypt the ciphertext: ")


def test_transit_context_reaches_no_grant(transit: Transit, cluster: Cluster) -> None:
    context = {"context": b64(b"tenant")}
    encrypted = transit.request("PUT", f"encrypt/{KEY}", PLAINTEXT | context | {"padding_scheme": "oaep"})
    item = {"ciphertext": encrypted.json()["data"]["ciphertext"], **context}
    for response in (encrypted, transit.request("PUT", f"decrypt/{KEY}", item)):
        assert response.json()["warnings"] == ["context is ignored: an RSA key cannot bind it"]
    cluster.grant(KEY, "--context=transit.context=tenant")
    try:
        assert transit.request("PUT", f"decrypt/{KEY}", item).status_code == 403
    finally:
        cluster.grant(KEY)


@pytest.mark.parametrize(
    ("path", "body", "reason"),
    [
        (f"encrypt/{KEY}", PLAINTEXT | {"padding_scheme": "pkcs1v15"}, "pkcs1v15 is not supported, since"),
        (f"encrypt/{KEY}", {"batch_input": [PLAINTEXT | {"padding_scheme": "pkcs1v15"}]}, "not supported"),
        (f"encrypt/{KEY}", {"batch_input": [PLAINTEXT], "padding_scheme": "pkcs1v15"}, "not supported"),
        (f"decrypt/{KEY}", {"ciphertext": "vault:v1:AAAA", "padding_scheme": "pkcs1v15"}, "not supported"),
        (f"rewrap/{KEY}", {"ciphertext": "vault:v1:AAAA", "decrypt_padding_scheme": "pkcs1v15"}, "use oaep"),
        (f"rewrap/{KEY}", {"ciphertext": "vault:v1:AAAA", "encrypt_padding_scheme": "pkcs1v15"}, "use oaep"),
        (f"datakey/wrapped/{KEY}", {"padding_scheme": "none"}, "padding_scheme must be oaep"),
        (f"encrypt/{KEY}", PLAINTEXT | {"associated_data": "YQ=="}, "non-AEAD cipher suite"),
        (f"encrypt/{KEY}", PLAINTEXT | {"convergent_encryption": True}, "needs a key"),
        (f"decrypt/{KEY}", {"ciphertext": "vault:v9:AAAA"}, "version 9"),
        (f"sign/{KEY}", {"input": "AAAA"}, "--purpose sign --suite rsa-2048"),
        (f"verify/{KEY}", {"input": "AAAA", "signature": "vault:v1:AAAA"}, "only decrypts"),
        (f"keys/{KEY}", {}, "exists with the type rsa-2048"),
        (f"keys/{KEY}", {"type": "rsa-4096"}, "exists with the type rsa-2048"),
        (f"keys/{KEY}/rotate", {}, f"quorate key rotate {KEY}"),
        ("keys/new-oaep", {"type": "rsa-3072"}, "quorate key create new-oaep --suite rsa-oaep-3072"),
    ],
)
def test_transit_refuses_by_name(transit: Transit, path: str, body: dict[str, Any], reason: str) -> None:
    response = transit.request("PUT", path, body)
    assert response.status_code == 400 and reason in response.text, response.text


def test_aws_encrypts_and_decrypts_with_both_hashes(kms: Any, private: RSAPrivateKey, symmetric: str) -> None:
    public, described = kms.get_public_key(KeyId=KEY), kms.describe_key(KeyId=KEY)["KeyMetadata"]
    assert load_der_public_key(public["PublicKey"]) == private.public_key()
    for answer in (public, described):
        assert (answer["KeySpec"], answer["KeyUsage"]) == ("RSA_2048", "ENCRYPT_DECRYPT")
        assert answer["EncryptionAlgorithms"] == list(PADDINGS) and "SigningAlgorithms" not in answer
    arn = described["Arn"]
    assert {"KeyId": described["KeyId"], "KeyArn": arn} in kms.list_keys(Limit=1000)["Keys"]
    for (name, padding), most in zip(PADDINGS.items(), (214, 190), strict=True):
        common, message = {"KeyId": KEY, "EncryptionAlgorithm": name}, bytes(range(most))
        encrypted = kms.encrypt(Plaintext=message, **common)
        assert private.decrypt(encrypted["CiphertextBlob"], padding) == message
        opened = kms.decrypt(CiphertextBlob=private.public_key().encrypt(message, padding), **common)
        assert opened["Plaintext"] == message
        for answer in (encrypted, opened):
            assert (answer["KeyId"], answer["EncryptionAlgorithm"]) == (arn, name)
        assert refusal(kms.encrypt, Plaintext=message + b"!", **common) == (
            f"ValidationException: Algorithm {name} and key spec RSA_2048 cannot encrypt data larger than "
            f"{most} bytes."
        )
    # To a symmetric key, and back with the other hash.
    source = {"SourceKeyId": arn, "SourceEncryptionAlgorithm": "RSAES_OAEP_SHA_256"}
    moved = kms.re_encrypt(CiphertextBlob=encrypted["CiphertextBlob"], DestinationKeyId=symmetric, **source)
    destination = {"DestinationKeyId": KEY, "DestinationEncryptionAlgorithm": "RSAES_OAEP_SHA_1"}
    back = kms.re_encrypt(CiphertextBlob=moved["CiphertextBlob"], **destination)
    assert private.decrypt(back["CiphertextBlob"], PADDINGS["RSAES_OAEP_SHA_1"]) == message
    assert source.items() <= moved.items() and back["DestinationEncryptionAlgorithm"] == "RSAES_OAEP_SHA_1"


def test_aws_has_one_error_for_bad_ciphertexts(kms: Any, private: RSAPrivateKey) -> None:
    bad = bad_ciphertexts(private.public_key())
    errors = {refusal(kms.decrypt, KeyId=KEY, CiphertextBlob=data, **SHA_256) for data in bad}
    assert len(errors) == 1 and errors.pop().startswith("InvalidCiphertextException: ")


def test_aws_refuses_by_name(kms: Any, symmetric: str) -> None:
    blob, context = {"CiphertextBlob": bytes(256)}, {"EncryptionContext": {"tenant": "a"}}
    plain, key = {"Plaintext": SECRET}, {"KeyId": KEY}
    signed = {"Message": SECRET, "SigningAlgorithm": "RSASSA_PSS_SHA_256"}
    kms.create_alias(AliasName="alias/oaep", TargetKeyId=symmetric)
    for call, parameters, name, reason in (
        (kms.decrypt, blob | SHA_256, "InvalidKeyUsage", "KeyId must not be null"),
        (kms.decrypt, key | blob | SHA_256 | context, "Validation", "EncryptionContext is not supported"),
        (kms.encrypt, key | plain | SHA_256 | context, "Validation", "EncryptionContext is not supported"),
        (kms.decrypt, key | blob, "InvalidKeyUsage", "RSAES_OAEP_SHA_256"),
        (kms.encrypt, key | plain, "InvalidKeyUsage", "RSAES_OAEP_SHA_256"),
        (kms.encrypt, key | plain | {"EncryptionAlgorithm": "SM2PKE"}, "InvalidKeyUsage", "algorithms are"),
        (kms.decrypt, {"KeyId": symmetric} | blob | SHA_256, "InvalidKeyUsage", "--suite rsa-oaep-2048"),
        (kms.generate_data_key, key | {"KeySpec": "AES_256"}, "InvalidKeyUsage", "no data keys"),
        (kms.generate_data_key_pair, key | {"KeyPairSpec": "RSA_2048"}, "InvalidKeyUsage", "no data keys"),
        (kms.sign, key | signed, "InvalidKeyUsage", "--purpose sign --suite rsa-2048"),
        (kms.verify, key | signed | {"Signature": bytes(256)}, "InvalidKeyUsage", "only decrypts"),
        (kms.update_alias, {"AliasName": "alias/oaep", "TargetKeyId": KEY}, "Validation", "same type"),
        (
            kms.create_key,
            {"KeySpec": "RSA_4096", "KeyUsage": "ENCRYPT_DECRYPT"},
            "UnsupportedOperation",
            "--purpose decrypt --suite rsa-oaep-4096",
        ),
    ):
        text = refusal(call, **parameters)
        assert text.startswith(f"{name}Exception: ") and reason in text, text


@pytest.mark.usefixtures("rsa_key")
def test_signing_keys_do_not_encrypt(kms: Any, transit: Transit) -> None:
    text = refusal(kms.encrypt, KeyId=RSA, Plaintext=SECRET, **SHA_256)
    assert text.startswith("InvalidKeyUsageException: ") and "--suite rsa-oaep-2048" in text
    assert "--suite rsa-oaep-2048" in transit.request("PUT", f"encrypt/{RSA}", PLAINTEXT).text


def test_old_versions_decrypt_until_they_are_disabled(cluster: Cluster, kms: Any, transit: Transit) -> None:
    name = "rotated-oaep"
    cluster.operator("key", "create", name, "--suite=rsa-oaep-2048", "--client=client")
    text = transit.write(f"encrypt/{name}", **PLAINTEXT)["ciphertext"]
    old = kms.encrypt(KeyId=name, Plaintext=SECRET, **SHA_256)
    blob = {"CiphertextBlob": old["CiphertextBlob"], **SHA_256}
    cluster.rotate(name)

    rewrapped = transit.write(f"rewrap/{name}", ciphertext=text)["ciphertext"]
    assert rewrapped.startswith("vault:v2:")
    assert transit.write(f"encrypt/{name}", key_version=1, **PLAINTEXT)["ciphertext"].startswith("vault:v1:")
    for ciphertext in (text, rewrapped):
        assert transit.write(f"decrypt/{name}", ciphertext=ciphertext) == PLAINTEXT
    newest = kms.get_public_key(KeyId=name)
    exported = read(transit, f"export/public-key/{name}/2")["keys"]["2"]
    assert load_der_public_key(newest["PublicKey"]) == load_pem_public_key(exported.encode())
    assert kms.get_public_key(KeyId=old["KeyId"])["PublicKey"] != newest["PublicKey"]
    for key_id in (name, old["KeyId"]):
        opened = kms.decrypt(KeyId=key_id, **blob)
        assert (opened["Plaintext"], opened["KeyId"]) == (SECRET, old["KeyId"])
    assert refusal(kms.decrypt, KeyId=newest["KeyId"], **blob).startswith("InvalidCiphertextException")

    cluster.operator("key", "disable", name, "--version=1")
    assert refusal(kms.decrypt, KeyId=old["KeyId"], **blob).startswith("DisabledException")
    eventually(lambda: refusal(kms.decrypt, KeyId=name, **blob).startswith("InvalidCiphertextException"))
    assert "DisabledException" in refusal(kms.encrypt, KeyId=old["KeyId"], Plaintext=SECRET, **SHA_256)
    assert kms.decrypt(KeyId=name, CiphertextBlob=payload(rewrapped), **SHA_256)["Plaintext"] == SECRET
    assert "disabled" in transit.request("PUT", f"decrypt/{name}", {"ciphertext": text}).text
    assert list(read(transit, f"keys/{name}")["keys"]) == ["2"]
    assert "disabled" in transit.request("PUT", f"encrypt/{name}", PLAINTEXT | {"key_version": 1}).text


@pytest.mark.large
def test_a_name_tries_all_enabled_versions(cluster: Cluster, kms: Any) -> None:
    name = "old-oaep"
    cluster.operator("key", "create", name, "--suite=rsa-oaep-2048", "--client=client")
    old = kms.encrypt(KeyId=name, Plaintext=SECRET, **SHA_256)
    blob = {"CiphertextBlob": old["CiphertextBlob"], **SHA_256}
    for _ in range(4):
        cluster.rotate(name)
    kms.get_public_key(KeyId=name)
    assert kms.decrypt(KeyId=name, **blob)["KeyId"] == old["KeyId"]
    cluster.operator("key", "disable", name, "--version=3")
    assert eventually(lambda: kms.decrypt(KeyId=name, **blob))["Plaintext"] == SECRET


def test_transit_refuses_the_key_as_an_old_key(launch: Launcher) -> None:
    # The gateway refuses before it would ask the old server.
    flags = (f"--old-server=http://127.0.0.1:{free_port()}", f"--old-key={KEY}", "--old-token-file")
    gateway = start_gateway(launch, *flags, write_secret(launch.path / "old", "token"))
    for route, body in (("encrypt", {"plaintext": "YQ=="}), ("decrypt", {"ciphertext": "vault:v1:YQ=="})):
        response = gateway.request("PUT", f"{route}/{KEY}", body)
        assert response.status_code == 503 and "--old-key cannot work" in response.text


def test_xks_and_kubernetes_refuse_the_key(launch: Launcher) -> None:
    credentials, socket = launch.path / "credentials", launch.path / "kms2.sock"
    aws = XksClient.create(free_port(), credentials)
    launch.gateway(
        "xks", f"--listen=127.0.0.1:{aws.port}", "--credentials-file", credentials, endpoint=aws.port
    )
    assert aws.describe(KEY)["keySpec"] == "RSA"
    with pytest.raises(XksError, match="an external key needs wrap"):
        aws.encrypt(KEY, SECRET)

    launch.gateway("kms2", f"--socket={socket}", f"--key={KEY}", endpoint=socket)
    with grpc.insecure_channel(f"unix:{socket}", [("grpc.default_authority", "localhost")]) as channel:
        status = channel.unary_unary("/v2.KeyManagementService/Status")(b"", timeout=PATIENCE)
        assert b"is an RSA-OAEP key" in status
        # The message has one byte of plaintext in its first field.
        with pytest.raises(grpc.RpcError, match="is an RSA-OAEP key"):
            channel.unary_unary("/v2.KeyManagementService/Encrypt")(b"\x0a\x01a", timeout=PATIENCE)


def test_agent_and_plugins_refuse_the_key(cluster: Cluster, launch: Launcher) -> None:
    signer = cluster.create_key("sign")
    for index, flags in enumerate(((), (f"--key={KEY}", f"--key={signer}"))):
        socket = launch.path / f"agent-{index}.sock"
        launch.gateway("ssh-agent", f"--socket={socket}", *flags, endpoint=socket)
        listed = run(program("ssh-add"), "-L", env={"SSH_AUTH_SOCK": str(socket)}).stdout.decode().split()
        assert signer in listed and KEY not in listed

    home = {"QUORATE_HOME": str(cluster.home)}
    with pytest.raises(RuntimeError, match="is an RSA-OAEP key"):
        run(BIN / "quorate-gateway", "opentofu", "--key", KEY, stdin=b"null", env=home)
    call = {"initOptions": {"keyResourceID": KEY}, "methodName": "publicKey", "publicKey": {}}
    answer = run(BIN / "sigstore-kms-quorate", "v1", json.dumps(call), env=home, check=False).stdout
    assert "does not have the purpose sign" in json.loads(answer)["errorMessage"]
