"""KMIP's Encrypt and Decrypt with PyKMIP and libmongocrypt, the library in MongoDB's drivers."""

from __future__ import annotations

from typing import Any

import bson
import pytest
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.keywrap import aes_key_wrap_with_padding
from kmip.core import enums
from kmip.core.enums import (
    BlockCipherMode,
    CryptographicUsageMask,
    Operation,
    PaddingMethod,
    ResultReason,
    Tags,
)
from kmip.pie.objects import SymmetricKey
from pymongocrypt.errors import MongoCryptError
from pymongocrypt.explicit_encrypter import ExplicitEncrypter
from pymongocrypt.mongocrypt import MongoCryptOptions
from pymongocrypt.state_machine import MongoCryptCallback

from harness import Cluster, Launcher
from test_kmip import AES, Kmip, batch, fails, ttlv

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

DATA = b"sixteen bytes..."
CBC = {"block_cipher_mode": BlockCipherMode.CBC}
PADDED = {**CBC, "padding_method": PaddingMethod.PKCS5}
GCM = {"block_cipher_mode": BlockCipherMode.GCM}


@pytest.fixture(scope="module")
def key(cluster: Cluster) -> str:
    return cluster.create_key("derive")


@pytest.fixture(scope="module")
def kmip(cluster: Cluster, module_launch: Launcher, key: str) -> Kmip:
    return Kmip(module_launch, "--key", key, "--wrap-key", cluster.create_key("wrap"))


@pytest.mark.parametrize("bits", [128, 256])
def test_results_are_those_of_standard_modes(kmip: Kmip, bits: int) -> None:
    with kmip.connect() as client:
        identifier = client.create(AES, bits)
        client.activate(identifier)
        secret = client.get(identifier).value
        aes = algorithms.AES(secret)
        for parameters, expected in [
            (CBC, lambda iv: Cipher(aes, modes.CBC(iv)).encryptor().update(DATA)),
            (PADDED, lambda iv: Cipher(aes, modes.CBC(iv)).encryptor().update(DATA + b"\x10" * 16)),
            (GCM, lambda iv: AESGCM(secret).encrypt(iv, DATA, None)),
            (None, lambda iv: aes_key_wrap_with_padding(secret, DATA)),
        ]:
            ciphertext, iv = client.encrypt(DATA, identifier, parameters)
            assert ciphertext == expected(iv)
            assert iv is None or iv != client.encrypt(DATA, identifier, parameters)[1]
            assert client.decrypt(ciphertext, identifier, parameters, iv) == DATA
            for damaged in (ciphertext[1:], b"x"):
                with fails(ResultReason.CRYPTOGRAPHIC_FAILURE):
                    client.decrypt(damaged, identifier, parameters, iv)

    def gcm(operation: Operation, *fields: bytes, associated: bytes = b"row 1") -> bytes:
        common = [
            ttlv(Tags.UNIQUE_IDENTIFIER, identifier),
            ttlv(Tags.CRYPTOGRAPHIC_PARAMETERS, [ttlv(Tags.BLOCK_CIPHER_MODE, BlockCipherMode.GCM)]),
            ttlv(Tags.IV_COUNTER_NONCE, bytes(12)),
            ttlv(Tags.AUTHENTICATED_ENCRYPTION_ADDITIONAL_DATA, associated),
        ]
        return kmip.exchange(batch((operation, [*common, *fields])))

    sealed = AESGCM(secret).encrypt(bytes(12), DATA, b"row 1")
    fields = ttlv(Tags.DATA, sealed[:16]) + ttlv(Tags.AUTHENTICATED_ENCRYPTION_TAG, sealed[16:])
    assert fields in gcm(Operation.ENCRYPT, ttlv(Tags.DATA, DATA))
    assert DATA in gcm(Operation.DECRYPT, fields)
    assert b"is changed" in gcm(Operation.DECRYPT, fields, associated=b"row 2")


def test_state_and_mask_limit_the_uses(kmip: Kmip) -> None:
    with kmip.connect() as client, kmip.connect("db-2") as stranger:
        identifier = client.create(AES, 256)
        with fails(ResultReason.PERMISSION_DENIED, "must be active"):
            client.encrypt(DATA, identifier)
        client.activate(identifier)
        ciphertext, _ = client.encrypt(DATA, identifier)
        with fails(ResultReason.FEATURE_NOT_SUPPORTED):
            client.encrypt(DATA, identifier, {"block_cipher_mode": BlockCipherMode.ECB})
        with fails(ResultReason.GENERAL_FAILURE, "no such key"):
            stranger.decrypt(ciphertext, identifier)
        client.revoke(enums.RevocationReasonCode.SUPERSEDED, identifier)
        with fails(ResultReason.PERMISSION_DENIED, "must be active"):
            client.encrypt(DATA, identifier)
        assert client.decrypt(ciphertext, identifier) == DATA

        copy = SymmetricKey(AES, 256, client.get(identifier).value, [CryptographicUsageMask.DECRYPT])
        imported = client.register(copy)
        client.activate(imported)
        assert client.decrypt(ciphertext, imported) == DATA
        with fails(ResultReason.PERMISSION_DENIED, "Usage Mask"):
            client.encrypt(DATA, imported)


class Driver(MongoCryptCallback):
    """The part of a driver around libmongocrypt: it carries messages, and stores one data key."""

    collection_info = mark_command = close = None
    bson_encode = staticmethod(bson.encode)

    def __init__(self, kmip: Kmip) -> None:
        self.kmip = kmip
        self.document = b""

    def kms_request(self, request: Any) -> None:
        response = self.kmip.exchange(request.message)
        while needed := request.bytes_needed:
            request.feed(response[:needed])
            response = response[needed:]

    def insert_data_key(self, document: bytes) -> bytes:
        self.document = document
        return bson.decode(document)["_id"]

    def fetch_keys(self, _filter: bytes) -> list[bytes]:
        return [self.document]


@pytest.mark.parametrize("delegated", [False, True])
def test_mongodb_encrypts_a_field(cluster: Cluster, kmip: Kmip, key: str, delegated: bool) -> None:
    driver = Driver(kmip)

    def library() -> ExplicitEncrypter:
        """Returns an instance that has cached no key."""
        return ExplicitEncrypter(driver, MongoCryptOptions({"kmip": {"endpoint": f"127.0.0.1:{kmip.port}"}}))

    data_key = library().create_data_key("kmip", {"delegated": delegated})
    field = bson.encode({"v": "correct horse"})
    encrypted = library().encrypt(field, "AEAD_AES_256_CBC_HMAC_SHA_512-Random", key_id=data_key)
    assert library().decrypt(encrypted) == field
    if delegated:
        assert {"encrypt", "decrypt"} <= {
            entry["claims"]["kmip.operation"] for entry in cluster.requests(key)
        }
        with cluster.grant_withdrawn(key), pytest.raises(MongoCryptError, match="Permission Denied"):
            library().decrypt(encrypted)
