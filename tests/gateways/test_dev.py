"""The commands that `quorate dev --gateways` prints work in a shell, but for a free port."""

from __future__ import annotations

import configparser
import json
import os
import re
from pathlib import Path

import boto3
import grpc
import pytest
from kmip.core.enums import CryptographicAlgorithm
from kmip.pie.client import ProxyKmipClient

from harness import BIN, ROOT, Launcher, eventually, free_port, program, run

ENV = {"PATH": f"{BIN}:{ROOT}/deploy/clevis:{os.environ['PATH']}"}

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


class Dev:
    """A running `quorate dev`, in a directory whose name needs quotes."""

    def __init__(self, launch: Launcher) -> None:
        self.launch = launch
        self.path: Path = launch.path / "Ann's dev"
        self.server = launch.server(BIN / "quorate", "dev", "--gateways", "--home", self.path, endpoint=None)
        eventually(lambda: "Ctrl-C" in self.server.log())

    def command(self, words: str) -> str:
        [line] = [line for line in self.server.log().splitlines() if words in line]
        return line

    def open(self, door: str) -> str:
        """Starts a door and returns its address."""
        command = re.sub(
            r"127.0.0.1:\d+", f"127.0.0.1:{free_port()}", self.command(f"quorate-gateway {door} ")
        )
        server = self.launch.server("sh", "-c", f"exec {command}", endpoint=None, env=ENV)
        return eventually(lambda: re.findall(f"{door} listens on (.+)\n", server.log())[0])

    def aws_credentials(self) -> tuple[str, str]:
        file = configparser.ConfigParser()
        file.read(self.path / "aws-credentials")
        return file["default"]["aws_access_key_id"], file["default"]["aws_secret_access_key"]


@pytest.fixture(scope="module")
def dev(module_launch: Launcher) -> Dev:
    return Dev(module_launch)


def post(url: str, body: object, *flags: str) -> bytes:
    return run(program("curl"), "-sSf", url, "-d", json.dumps(body), *flags).stdout


def test_start_warns_of_nothing(dev: Dev) -> None:
    assert "warning" not in dev.server.log()


def test_api(dev: Dev) -> None:
    request = {"key": "demo", "plaintext": ""}
    assert b"ciphertext" in post("localhost/v1/encrypt", request, "--unix-socket", dev.open("api"))


def test_transit(dev: Dev) -> None:
    token = f"-HX-Vault-Token: {(dev.path / 'token').read_text()}"
    assert b"vault:v1:" in post(
        f"{dev.open('transit')}/v1/transit/encrypt/demo", {"plaintext": "AAAA"}, token
    )


def test_kms2(dev: Dev) -> None:
    assert dev.command("quorate-gateway kms2 ").endswith("--key demo-wrap")
    with grpc.insecure_channel(f"unix:{dev.open('kms2')}") as channel:
        status = channel.unary_unary("/v2.KeyManagementService/Status")
        # Field 2 of the response is `healthz`.
        eventually(lambda: b"\x12\x02ok" in status(b""))


def test_xks(dev: Dev) -> None:
    metadata = {
        "kmsRequestId": "1",
        "kmsOperation": "CreateKey",
        "awsPrincipalArn": "arn:aws:iam::123456789012:root",
    }
    signer = ("--aws-sigv4", "aws:amz:eu-west-1:kms-xks-proxy", "-u", ":".join(dev.aws_credentials()))
    url = f"{dev.open('xks')}/kms/xks/v1/keys/demo-wrap/metadata"
    assert b"ENABLED" in post(url, {"requestMetadata": metadata}, *signer)


def test_aws_kms(dev: Dev) -> None:
    kms = boto3.Session(*dev.aws_credentials()).client(
        "kms", "eu-west-1", endpoint_url=f"http://{dev.open('aws-kms')}"
    )
    blob = kms.encrypt(KeyId="demo", Plaintext=b"hello")["CiphertextBlob"]
    assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"hello"


def test_ssh_agent(dev: Dev) -> None:
    assert b"demo-sign" in run(program("ssh-add"), "-L", env={"SSH_AUTH_SOCK": dev.open("ssh-agent")}).stdout


def test_kmip(dev: Dev) -> None:
    host, port = dev.open("kmip").split(":")
    pem = str(dev.path / "kmip.pem")
    with ProxyKmipClient(host, int(port), pem, pem, pem, config_file=os.devnull) as client:
        assert len(client.get(client.create(CryptographicAlgorithm.AES, 256)).value) == 32


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("age -d", b"hello"),
        ("clevis encrypt", b"eyJ"),
        ("echo null", b"encryption_key"),
        ("cosign public-key", b"PUBLIC KEY"),
    ],
)
def test_plugin(dev: Dev, words: str, expected: bytes) -> None:
    program(words.split()[0])
    assert expected in run("sh", "-c", dev.command(words), env=ENV).stdout
