"""The manual's recipes as printed. What each one stores must still be of use after a key rotation."""

from __future__ import annotations

import json
import os
import re
import secrets
from collections.abc import Iterable

import pytest

from harness import BIN, Launcher, eventually, program, run
from manual import Step, section, steps


class Reader:
    """Types a page's commands, with a new key in place of the one that the page calls `name`."""

    def __init__(self, launch: Launcher, name: str) -> None:
        self.cluster, self.path, self.name = launch.cluster, launch.path, name
        self.key = f"recipe-{secrets.token_hex(4)}"

    def create_key(self, *options: str) -> None:
        self.cluster.operator("key", "create", self.key, "--client=client", *options)

    def rotate(self) -> None:
        self.cluster.rotate(self.key)

    def disable_first_version(self) -> None:
        self.cluster.operator("key", "disable", self.key, "--version=1")

    def follow(self, commands: Iterable[Step]) -> bytes:
        """Checks that each command succeeds and prints what the page shows. Returns the last output."""
        outputs = []
        for step in commands:
            home = self.cluster.path / "operator-1" if step.party == "alice" else self.cluster.home
            env = {"PATH": f"{BIN}:{os.environ['PATH']}", "QUORATE_HOME": str(home)}
            line = self._adapt(step.command).replace("quorate-dev/", f"{self.cluster.path}/")
            result = run("bash", "-eo", "pipefail", "-c", line, env=env, cwd=self.path)
            # A line that ends in an ellipsis shows a value of the author's cluster.
            shown = [self._adapt(text) for text in step.shown if not text.endswith("…")]
            printed = (result.stdout + result.stderr).decode(errors="replace")
            assert Step("", False, line, shown).accepts(0, printed), f"{line}\n{printed}"
            outputs.append(result.stdout)
        return outputs[-1]

    def _adapt(self, text: str) -> str:
        # A file or a subcommand of `ca` may have the key's name, and keeps it.
        return re.sub(rf"(?<=[ \"])(?<! ca ){self.name}(?![\w.-])", self.key, text)


def recipe(page: str, title: str) -> list[Step]:
    return steps(section(page, title))


@pytest.mark.parametrize("purpose", ["decrypt", "wrap"])
def test_reencrypted_file_outlasts_its_first_version(launch: Launcher, purpose: str) -> None:
    reader = Reader(launch, "payroll")
    reader.create_key(f"--purpose={purpose}")
    file = launch.path / "old.qrt"
    file.write_bytes(launch.cluster.client("encrypt", "--key", reader.key, stdin=b"salaries"))
    reader.rotate()
    reader.follow(recipe("guides/keys", "Retire an old version"))
    assert launch.cluster.client("decrypt", file) == b"salaries"


def test_data_keys_outlast_their_first_version(launch: Launcher) -> None:
    reader = Reader(launch, "demo-wrap")
    reader.create_key("--purpose=wrap")
    *writing, read, move = recipe("guides/envelope-encryption", "Generate a data key")
    data_key = json.loads(reader.follow([*writing, read]))
    reader.rotate()
    assert json.loads(reader.follow([read, move, read])) == data_key
    reader.disable_first_version()
    assert json.loads(reader.follow([read])) == data_key


def test_derived_secrets_stay_the_same(launch: Launcher) -> None:
    reader = Reader(launch, "demo-derive")
    reader.create_key("--purpose=derive")
    tutorial = recipe("start/getting-started", "Derive a secret")
    guide = recipe("guides/envelope-encryption", "Derive a secret instead of storing it")
    secret = reader.follow(tutorial)
    reader.rotate()
    assert reader.follow(tutorial) == reader.follow(guide) == secret
    newest = ("derive", "--key", reader.key, "--key-version=newest", "--encoding=hex")
    assert launch.cluster.client(*newest, stdin=b"alice@example.org") != secret


@pytest.mark.parametrize(
    ("title", "name", "suite", "file"),
    [
        ("Sign with Ed25519", "demo-sign", "frost-ed25519", "app.tar"),
        ("Sign with ECDSA", "demo-ecdsa", "ecdsa-p256", "image.bin"),
        ("Sign with RSA", "installer", "rsa-2048", "setup.bin"),
    ],
)
def test_signatures_still_verify(launch: Launcher, title: str, name: str, suite: str, file: str) -> None:
    reader = Reader(launch, name)
    reader.create_key(f"--suite={suite}")
    (launch.path / file).write_bytes(b"release")
    *signing, verify = recipe("guides/signing", title)
    reader.follow(signing)
    public_key = launch.cluster.client("key", "show", reader.key, "--pem")
    reader.rotate()
    reader.follow([verify])
    assert launch.cluster.client("key", "show", reader.key, "--version=1", "--pem") == public_key


def test_rsa_ciphertexts_still_decrypt(launch: Launcher) -> None:
    reader = Reader(launch, "inbox")
    reader.create_key("--suite=rsa-oaep-2048")
    socket = launch.path / "api.sock"
    launch.gateway("api", "--socket", socket, "--refresh-ms=200", endpoint=socket)
    (launch.path / "secret").write_bytes(b"hunter2")
    # The first command of each recipe creates the key.
    _, *sending, decrypt = recipe("guides/rsa-keys", "Decrypt with RSA-OAEP")
    _, *api_sending, api_decrypt = recipe("gateways/api", "RSA-OAEP")
    reader.follow([*sending, *api_sending])
    reader.rotate()
    assert reader.follow([decrypt]) == b"hunter2"
    newest = ("--unix-socket", socket, "localhost/v1/get-key", "-d", json.dumps({"key": reader.key}))
    eventually(lambda: json.loads(run(program("curl"), *newest).stdout)["version"] == 2)
    reader.follow([api_decrypt])


def test_age_and_sops_files_outlast_their_first_version(launch: Launcher) -> None:
    for name in ("age", "sops"):
        program(name)
    reader = Reader(launch, "demo")
    reader.create_key("--purpose=decrypt")
    trial = recipe("gateways/age", "Try it")
    age_read, sops_read = (step for step in trial if re.search(r"age -d|sops decrypt", step.command))
    reader.follow(trial)
    reader.rotate()
    renew, move_age, move_sops = recipe("gateways/age", "Key rotation")
    reader.follow([renew])
    with launch.cluster.grant_withdrawn(reader.key), pytest.raises(RuntimeError, match="refused"):
        reader.follow([move_age])
    reader.follow([move_age, move_sops])
    reader.disable_first_version()
    assert reader.follow([age_read, sops_read]) == b"password: hunter2\n"


def test_rotated_authority_keeps_its_certificates_but_stops(
    launch: Launcher, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("QUORATE_CA_RECORDS", str(launch.path / "records"))
    reader = Reader(launch, "root")
    reader.create_key("--purpose=sign")
    *issuing, verify = recipe("guides/certificate-authority", "Issue a certificate")[:4]
    reader.follow(issuing)
    reader.rotate()
    reader.follow([verify])
    assert b"app.example.org" in launch.cluster.client("ca", "list", "--key", reader.key, "--key-version=1")
    # Verifiers would reject a CRL under the new public key.
    with pytest.raises(RuntimeError, match="the new version needs its own certificate"):
        launch.cluster.client(
            "ca", "crl", "--first", "--key", reader.key, "--issuer", launch.path / "root.pem"
        )
