"""The PKCS#11 module's surroundings, and calls to it through ctypes."""

from __future__ import annotations

import ctypes
import functools
import shutil
from ctypes import POINTER, byref, c_char_p, c_ulong, c_void_p, create_string_buffer
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec, utils
from cryptography.hazmat.primitives.hashes import SHA256, HashAlgorithm
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from authority import Authority
from harness import BIN, ROOT, Argument, Cluster, Launcher, program, run, write_secret

P256, SECP256K1, ED25519 = KEYS = ("pkcs11-ecdsa-p256", "pkcs11-ecdsa-secp256k1", "pkcs11-frost-ed25519")
MODULE = Path(run(ROOT / "tools/library.sh", BIN, "pkcs11").stdout.decode().rstrip("\n"))


@functools.cache
def shared_keys(cluster: Cluster) -> dict[str, Any]:
    """Creates the keys once, since each ECDSA key costs a set-up. Returns the public keys."""
    for key in KEYS:
        suite = key.removeprefix("pkcs11-")
        cluster.operator("key", "create", key, "--purpose=sign", f"--suite={suite}", "--client=client")
        if key != ED25519:
            cluster.grant(key, "--operations=sign,sign-digest")
    return {key: load_pem_public_key(cluster.client("key", "show", key, "--pem")) for key in KEYS}


class Token:
    """A gateway, a certificate `KEY.crt` for each shared key, and the module's settings."""

    def __init__(self, launch: Launcher, public_keys: dict[str, Any] | None = None) -> None:
        self.path = launch.path
        self.public_keys = public_keys or shared_keys(launch.cluster)
        self.authority = Authority(self.path)
        for key, public in self.public_keys.items():
            (self.path / f"{key}.crt").write_bytes(self.authority.certify(key, public))
        self.socket = self.path / "api.sock"
        self.server = launch.gateway(
            "api", "--socket", self.socket, "--refresh-ms=1000", endpoint=self.socket
        )
        settings = f"socket = {self.socket}\ncertificates = {self.path}\n"
        self.env = {"QUORATE_PKCS11_CONFIG": str(write_secret(self.path / "pkcs11.conf", settings))}

    def run(self, name: str, *arguments: Argument, stdin: bytes = b"", **env: str) -> bytes:
        return run(program(name), *arguments, stdin=stdin, env=self.env | env, cwd=self.path).stdout

    def verify(self, key: str, message: bytes, raw: bytes, algorithm: HashAlgorithm | None = None) -> None:
        if key == ED25519:
            self.public_keys[key].verify(raw, message)
        else:
            der = utils.encode_dss_signature(int.from_bytes(raw[:32]), int.from_bytes(raw[32:]))
            self.public_keys[key].verify(der, message, ec.ECDSA(algorithm or SHA256()))


CKA_CLASS, CKA_LABEL, CKA_VALUE, CKA_MODULUS, CKA_EC_POINT = 0, 3, 0x11, 0x120, 0x181
CKO_CERTIFICATE, CKO_PUBLIC_KEY, CKO_PRIVATE_KEY = 1, 2, 3
CKM_ECDSA, CKM_ECDSA_SHA256, CKM_EDDSA = 0x1041, 0x1044, 0x1057
CKF_SERIAL_SESSION = 4
# Positions in CK_FUNCTION_LIST, whose first word is its version.
FUNCTIONS = {
    "Initialize": 1, "Finalize": 2, "GetInfo": 3, "OpenSession": 13, "DestroyObject": 23,
    "GetAttributeValue": 25, "FindObjectsInit": 27, "FindObjects": 28, "FindObjectsFinal": 29,
    "SignInit": 43, "Sign": 44, "SignUpdate": 45, "SignFinal": 46, "VerifyInit": 49, "Verify": 50,
    "EncryptInit": 30, "Encrypt": 31, "DecryptInit": 34, "Decrypt": 35, "DecryptUpdate": 36,
    "GenerateRandom": 65,
}  # fmt: skip
RESULTS = {
    0: "OK", 3: "SLOT_ID_INVALID", 6: "FUNCTION_FAILED", 7: "ARGUMENTS_BAD", 0x11: "ATTRIBUTE_SENSITIVE",
    0x21: "DATA_LEN_RANGE", 0x30: "DEVICE_ERROR", 0x54: "FUNCTION_NOT_SUPPORTED", 0x60: "KEY_HANDLE_INVALID",
    0x63: "KEY_TYPE_INCONSISTENT", 0x68: "KEY_FUNCTION_NOT_PERMITTED", 0x70: "MECHANISM_INVALID",
    0x71: "MECHANISM_PARAM_INVALID", 0x90: "OPERATION_ACTIVE", 0x91: "OPERATION_NOT_INITIALIZED",
    0xB3: "SESSION_HANDLE_INVALID", 0xC0: "SIGNATURE_INVALID", 0xC1: "SIGNATURE_LEN_RANGE",
    0x150: "BUFFER_TOO_SMALL", 0x190: "NOT_INITIALIZED", 0x191: "ALREADY_INITIALIZED",
    0x200: "FUNCTION_REJECTED", 0x121: "RANDOM_NO_RNG", 0x20: "DATA_INVALID",
    0x40: "ENCRYPTED_DATA_INVALID",
}  # fmt: skip


class Field(ctypes.Structure):
    """CK_ATTRIBUTE or CK_MECHANISM, which have the same layout."""

    _fields_ = (("kind", c_ulong), ("value", c_char_p), ("length", c_ulong))


def fields(values: dict[int, Any]) -> Any:
    items = (Field(kind, ctypes.cast(value, c_char_p), len(value or b"")) for kind, value in values.items())
    array = (Field * len(values))(*items)
    array.buffers = values  # the pointers alone would not keep them alive
    return array


class Module:
    """A copy of the module, which shares no state with other copies in this process."""

    def __init__(self, folder: Path) -> None:
        self._table = POINTER(c_void_p)()
        assert ctypes.CDLL(shutil.copy(MODULE, folder)).C_GetFunctionList(byref(self._table)) == 0

    def result(self, name: str, *arguments: Any) -> str:
        function = ctypes.CFUNCTYPE(c_ulong, *[c_void_p] * len(arguments))(self._table[FUNCTIONS[name]])
        return RESULTS[function(*arguments)]

    def call(self, name: str, *arguments: Any) -> None:
        if (result := self.result(name, *arguments)) != "OK":
            raise RuntimeError(result)

    def session(self) -> int:
        handle = c_ulong()
        self.call("OpenSession", 0, CKF_SERIAL_SESSION, None, None, byref(handle))
        return handle.value

    def find(self, label: str, kind: int = CKO_PRIVATE_KEY) -> int:
        session = self.session()
        handles = (c_ulong * 2)()
        count = c_ulong()
        self.call(
            "FindObjectsInit",
            session,
            fields({CKA_CLASS: bytes(c_ulong(kind)), CKA_LABEL: label.encode()}),
            2,
        )
        self.call("FindObjects", session, handles, 2, byref(count))
        self.call("FindObjectsFinal", session)
        assert count.value == 1
        return handles[0]

    def attribute(self, handle: int, kind: int) -> bytes:
        buffer = create_string_buffer(4096)
        template = fields({kind: buffer})
        self.call("GetAttributeValue", self.session(), handle, template, 1)
        return buffer.raw[: template[0].length]

    def sign(self, key: int, data: bytes, mechanism: int = CKM_EDDSA, session: int = 0) -> bytes:
        session = session or self.session()
        signature = create_string_buffer(64)
        self.call("SignInit", session, fields({mechanism: None}), key)
        self.call("Sign", session, data, len(data), signature, byref(c_ulong(64)))
        return signature.raw

    def verify(self, key: int, data: bytes, signature: bytes, mechanism: int = CKM_EDDSA) -> str:
        session = self.session()
        self.call("VerifyInit", session, fields({mechanism: None}), key)
        return self.result("Verify", session, data, len(data), signature, len(signature))
