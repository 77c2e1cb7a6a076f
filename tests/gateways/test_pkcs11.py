"""The PKCS#11 module with OpenSC, OpenSSL, nginx, Java and OpenSSH."""

from __future__ import annotations

import hashlib
import os
import pwd
import shutil
import signal
import socket
import ssl
import sysconfig
import zipfile
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    load_pem_public_key,
    load_ssh_public_key,
)

from harness import PATIENCE, Cluster, Launcher, eventually, free_port, library, program, run, write_secret
from pkcs11_client import ED25519, KEYS, MODULE, P256, SECP256K1, Token

LIBRARIES = f"/usr/lib/{sysconfig.get_config_var('MULTIARCH')}"
PROVIDER = """
openssl_conf = init
[init]
providers = providers
[providers]
default = builtin
pkcs11 = pkcs11
[builtin]
activate = 1
[pkcs11]
module = {plugin}
pkcs11-module-path = {module}
pkcs11-module-quirks = no-operation-state
pkcs11-module-encode-provider-uri-to-pem = true
activate = 1
"""
ENGINE = """
openssl_conf = init
[init]
engines = engines
[engines]
pkcs11 = pkcs11
[pkcs11]
dynamic_path = {plugin}
MODULE_PATH = {module}
"""
NGINX = """
daemon off; user {user}; worker_processes 2; pid nginx.pid; error_log stderr notice; events {{}}
http {{
    access_log off;
    client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
    server {{
        listen 127.0.0.1:{port} ssl;
        ssl_protocols TLSv1.2 TLSv1.3;
        ssl_certificate {certificate};
        ssl_certificate_key "{key}";
        return 200;
    }}
}}
"""


@pytest.fixture(scope="module")
def token(module_launch: Launcher) -> Token:
    return Token(module_launch)


def openssl_env(token: Token, template: str = PROVIDER) -> dict[str, str]:
    provider = f"{os.environ.get('QUORATE_CLIENTS')}/debian{LIBRARIES}/ossl-modules/pkcs11.so"
    plugin = library(provider if template == PROVIDER else f"{LIBRARIES}/engines-3/pkcs11.so")
    path = write_secret(token.path / "openssl.cnf", template.format(plugin=plugin, module=MODULE))
    return token.env | {"OPENSSL_CONF": str(path)}


def java_config(token: Token) -> Path:
    return write_secret(token.path / "java.cfg", f'name = Quorate\nlibrary = "{MODULE}"\n')


def uri(key: str) -> str:
    return f"pkcs11:token=quorate;object={key};type=private"


def assert_serves_https(token: Token, port: int, key: str) -> None:
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(token.authority.path)
        context.minimum_version = context.maximum_version = version
        plain = socket.create_connection(("127.0.0.1", port), PATIENCE)
        with context.wrap_socket(plain, server_hostname="127.0.0.1") as tls:
            certificate = x509.load_der_x509_certificate(tls.getpeercert(binary_form=True))
            assert certificate.public_key() == token.public_keys[key]
            tls.sendall(b"GET / HTTP/1.0\r\n\r\n")
            assert b" 200 " in tls.recv(100)


@pytest.mark.parametrize(
    ("key", "mechanism", "size"),
    [
        (P256, "ECDSA-SHA256", 10),
        (P256, "ECDSA-SHA256", 100_000),
        (P256, "ECDSA-SHA384", 5000),
        (SECP256K1, "ECDSA-SHA224", 10),
        (SECP256K1, "ECDSA-SHA256", 5000),
        (SECP256K1, "ECDSA-SHA512", 10),
        (ED25519, "EDDSA", 10),
        (ED25519, "EDDSA", 5000),
    ],
)
def test_pkcs11_tool_signs_and_verifies(token: Token, key: str, mechanism: str, size: int) -> None:
    def tool(*arguments: str, data: bytes) -> bytes:
        # The tool passes more than 1,024 bytes in several parts.
        write_secret(token.path / "data", data)
        options = (f"--module={MODULE}", "-m", mechanism, "-i", "data")
        return token.run("pkcs11-tool", *options, *arguments, QUORATE_PKCS11_KEYS=f"absent,{key}")

    message = b"x" * size
    tool("--sign", "-o", "signature", data=message)
    algorithm = None if key == ED25519 else getattr(hashes, mechanism.removeprefix("ECDSA-"))()
    token.verify(key, message, (token.path / "signature").read_bytes(), algorithm)
    assert b"Signature is valid" in tool("--verify", "--signature-file=signature", data=message)
    assert b"Invalid signature" in tool("--verify", "--signature-file=signature", data=message + b"!")


def test_pkcs11_tool_lists_keys_and_certificates(token: Token) -> None:
    listing = token.run("pkcs11-tool", f"--module={MODULE}", "-ILMO", "--login", "--pin=any").decode()
    assert [listing.count(f" {key}\n") for key in KEYS] == [3, 3, 3]
    assert listing.count("Certificate Object") == 4


def test_pkcs11_tool_finds_no_error(token: Token) -> None:
    arguments = (f"--module={MODULE}", "--test", "--login", "--pin=any")
    report = token.run("pkcs11-tool", *arguments, QUORATE_PKCS11_KEYS=",".join(KEYS))
    assert b"RNG not available" in report and b"No errors" in report


def test_libp11_finds_a_key_beside_ed25519(token: Token) -> None:
    arguments = ("-new", "-subj", "/CN=a", "-engine", "pkcs11", "-keyform", "engine", "-key", uri(P256))
    request = x509.load_pem_x509_csr(token.run("openssl", "req", *arguments, **openssl_env(token, ENGINE)))
    assert request.is_signature_valid and request.public_key() == token.public_keys[P256]


def test_ids_are_stable_and_disabled_keys_vanish(cluster: Cluster, token: Token) -> None:
    key = cluster.create_key("sign")

    def listing(keys: str = key) -> str:
        return token.run("pkcs11-tool", f"--module={MODULE}", "-O", QUORATE_PKCS11_KEYS=keys).decode()

    public = load_pem_public_key(cluster.client("key", "show", key, "--pem"))
    spki = public.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    identifier = hashlib.sha256(spki + (1).to_bytes(8) + key.encode()).hexdigest()[:40]
    assert listing().count(identifier) == listing("").count(identifier) == 2
    cluster.operator("key", "disable", key)
    assert identifier not in listing("")
    eventually(lambda: identifier not in listing())


@pytest.mark.parametrize("key", KEYS)
def test_openssl_requests_a_certificate(token: Token, key: str) -> None:
    pem = token.run("openssl", "req", "-new", "-subj", "/CN=a", "-key", uri(key), **openssl_env(token))
    request = x509.load_pem_x509_csr(pem)
    assert request.is_signature_valid and request.public_key() == token.public_keys[key]


@pytest.mark.parametrize("key", [P256, ED25519])
def test_openssl_serves_tls_with_a_quorums_key(token: Token, launch: Launcher, key: str) -> None:
    port = free_port()
    options = ("-www", "-accept", f"127.0.0.1:{port}", "-cert", token.path / f"{key}.crt", "-key", uri(key))
    launch.server(program("openssl"), "s_server", *options, endpoint=port, env=openssl_env(token))
    assert_serves_https(token, port, key)


@pytest.mark.parametrize("template", [PROVIDER, ENGINE], ids=["provider", "engine"])
def test_nginx_workers_outlive_restart_and_reload(token: Token, launch: Launcher, template: str) -> None:
    env = openssl_env(token, template) | {"QUORATE_PKCS11_KEYS": f"{P256},{ED25519}"}
    key = f"engine:pkcs11:{uri(P256)}"
    if template == PROVIDER:
        key = str(launch.path / "reference.pem")
        token.run("openssl", "pkey", "-in", uri(P256), "-out", key, **env)
    port = free_port()
    user = pwd.getpwuid(os.getuid()).pw_name
    text = NGINX.format(user=user, port=port, certificate=token.path / f"{P256}.crt", key=key)
    options = ("-p", launch.path, "-e", "stderr", "-c", write_secret(launch.path / "nginx.conf", text))
    nginx = launch.server(program("nginx"), *options, endpoint=port, env=env)
    try:
        assert_serves_https(token, port, P256)
        token.server.restart()
        assert_serves_https(token, port, P256)
        nginx.process.send_signal(signal.SIGHUP)
        eventually(lambda: nginx.log().count("exited with code 0") == 2)
        assert_serves_https(token, port, P256)
    finally:
        # SIGKILL would leave the workers running.
        nginx.stop()


@pytest.mark.large
def test_jarsigner_finds_the_key_and_its_chain(token: Token) -> None:
    store = ("-keystore", "NONE", "-storetype", "PKCS11", "-storepass", "unused")
    store += ("-addprovider", "SunPKCS11", "-providerArg", java_config(token))
    with zipfile.ZipFile(token.path / "app.jar", "w") as jar:
        jar.writestr("hello.txt", "hello")
    assert f"{P256}, PrivateKeyEntry" in token.run("keytool", "-list", *store).decode()
    token.run("jarsigner", *store, "app.jar", P256)
    verdict = token.run("jarsigner", "-verify", "-verbose", "-certs", "app.jar").decode()
    assert "jar verified" in verdict and f"CN={P256}" in verdict and "CN=ca" in verdict


def test_java_serves_tls_with_a_quorums_key(token: Token, launch: Launcher) -> None:
    port = free_port()
    command = (program("java"), Path(__file__).with_name("Pkcs11Server.java"), java_config(token), str(port))
    launch.server(*command, endpoint=port, env=token.env | {"QUORATE_PKCS11_KEYS": P256})
    assert_serves_https(token, port, P256)


def test_ssh_logs_in_with_a_quorums_key(token: Token, launch: Launcher) -> None:
    folder = launch.path
    public = token.run("ssh-keygen", "-D", MODULE, QUORATE_PKCS11_KEYS=P256).splitlines()[0]
    assert load_ssh_public_key(public) == token.public_keys[P256]
    (folder / "authorized").write_bytes(b"restrict " + public)
    token.run("ssh-keygen", "-ted25519", "-N", "", "-f", folder / "host")
    (folder / "known").write_text("* " + (folder / "host.pub").read_text())
    # sshd sees only this invented user. As root, it would need the user and folder that its package creates.
    uid = os.getuid() or 54_321
    gid = os.getgid() if os.getuid() else uid
    env = {
        "LD_PRELOAD": library(f"{LIBRARIES}/libnss_wrapper.so"),
        "NSS_WRAPPER_PASSWD": str(write_secret(folder / "passwd", f"tester:x:{uid}:{gid}::/:/bin/sh\n")),
        "NSS_WRAPPER_GROUP": str(write_secret(folder / "group", f"tester:x:{gid}:\n")),
    }
    command = [shutil.copy(program("sshd"), folder), "-De", "-fnone", "-h", folder / "host"]
    if uid != os.getuid():
        command = ["setpriv", f"--reuid={uid}", f"--regid={gid}", "--clear-groups", *command]
        for path in (folder, *folder.iterdir()):
            os.chown(path, uid, gid)
    port = free_port()
    command += [f"-oListenAddress=127.0.0.1:{port}", f"-oAuthorizedKeysFile={folder}/authorized"]
    command += ["-oAuthenticationMethods=publickey", "-oStrictModes=no", "-oPidFile=none"]
    launch.server(*command, "-oForceCommand=echo welcome", endpoint=port, env=env)
    options = ["-Fnone", "-oBatchMode=yes", "-oIdentityFile=none", f"-oUserKnownHostsFile={folder}/known"]
    options += ["-I", MODULE, f"-p{port}", "tester@127.0.0.1", "true"]
    assert token.run("ssh", *options, QUORATE_PKCS11_KEYS=P256) == b"welcome\n"


def test_future_certificate_waits_for_its_time(token: Token, tmp_path: Path) -> None:
    folder = tmp_path / "certificates"
    folder.mkdir()
    for name, days, age in (("expired", -1, 9), ("current", 5, 1), ("future", 90, -3)):
        chain = token.authority.certify(name, token.public_keys[P256], days, age)
        (folder / f"{name}.pem").write_bytes(b"subject=Z\xfcrich\n" * (name == "current") + chain)
    (folder / "._current.pem").write_bytes(b"\0\x05\x16\x07\xff")
    env = token.env | {"QUORATE_PKCS11_CERTIFICATES": str(folder)}
    listed = run(program("pkcs11-tool"), "--module", MODULE, "--list-objects", "--type=cert", env=env)
    assert b"CN=current" in listed.stdout and b"CN=future" not in listed.stdout
    assert b"left out" not in listed.stderr
