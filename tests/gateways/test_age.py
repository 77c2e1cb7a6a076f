"""The age plugin with age, rage and SOPS."""

from __future__ import annotations

import base64
import contextlib
import os
import shutil
from pathlib import Path

import pytest

from harness import BIN, Argument, Cluster, eventually, program, run, write_secret

MESSAGE = b"password: correct horse\n"


@pytest.fixture(autouse=True)
def plugin_on_path(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(BIN), prepend=os.pathsep)


class AgeKey:
    """A new key with its recipient and its identity file."""

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        self.name = cluster.create_key()
        self.recipient = cluster.client("key", "show", self.name, "--age").decode().strip()
        self.identity = folder / self.name
        self.identity.write_bytes(cluster.client("key", "show", self.name, "--age-identity"))

    def encrypt(self, tool: str, *options: Argument) -> bytes:
        command = ("encrypt", "--filename-override=a.yaml", "--age") if tool == "sops" else ("-r",)
        return run(program(tool), *command, self.recipient, *options, stdin=MESSAGE).stdout

    def decrypt(self, tool: str, file: bytes, **env: str) -> bytes:
        command = ("decrypt", "--filename-override=a.yaml") if tool == "sops" else ("-d", "-i", self.identity)
        env["SOPS_AGE_KEY_FILE"] = str(self.identity)
        return run(program(tool), *command, stdin=file, env=env).stdout


@pytest.fixture
def key(cluster: Cluster, tmp_path: Path) -> AgeKey:
    return AgeKey(cluster, tmp_path)


@pytest.mark.parametrize(("writer", "reader"), [("age", "rage"), ("rage", "age"), ("sops", "sops")])
def test_files_follow_the_life_of_a_key(cluster: Cluster, key: AgeKey, writer: str, reader: str) -> None:
    file = key.encrypt(writer)
    assert key.decrypt(reader, file) == MESSAGE
    with cluster.quorum_lost(), pytest.raises(RuntimeError, match=r"no\W+quorum"):
        key.decrypt(reader, file)
    with cluster.grant_withdrawn(key.name), pytest.raises(RuntimeError, match="refused"):
        key.decrypt(reader, file)
    cluster.refresh(key.name)
    assert cluster.client("key", "show", key.name, "--age").decode().strip() == key.recipient
    cluster.rotate(key.name)
    assert key.decrypt(reader, file) == MESSAGE


def test_encryption_needs_no_cluster(cluster: Cluster, key: AgeKey) -> None:
    with cluster.unreachable():
        file = key.encrypt("age")
    assert eventually(lambda: key.decrypt("age", file)) == MESSAGE
    assert cluster.requests(key.name)[0]["claims"] == {"gateway": "age"}


def test_decryption_can_bypass_the_coordinator(cluster: Cluster, key: AgeKey) -> None:
    file = key.encrypt("age")
    with cluster.coordinator_stopped():
        with pytest.raises(RuntimeError, match="QUORATE_DIRECT=1"):
            key.decrypt("age", file)
        assert key.decrypt("age", file, QUORATE_DIRECT="1") == MESSAGE


def test_stanza_is_an_ordinary_ciphertext(cluster: Cluster, key: AgeKey) -> None:
    body = key.encrypt("age").split(b"\n-> quorate v1\n")[1].split(b"\n---")[0]
    file_key = cluster.client("decrypt", "--context=protocol=age", stdin=base64.b64decode(body + b"=="))
    assert len(file_key) == 16


def test_identity_encrypts_to_the_newest_version(cluster: Cluster, key: AgeKey) -> None:
    cluster.rotate(key.name)
    file = run(program("age"), "-e", "-i", key.identity, stdin=MESSAGE).stdout
    assert key.decrypt("age", file) == MESSAGE
    assert {request["version"] for request in cluster.requests(key.name)} == {2}
    with cluster.grant_withdrawn(key.name):
        run("age", "-e", "-i", key.identity)
        cluster.operator("key", "disable", key.name)
        for recipient in (("-i", key.identity), ("-r", key.recipient)):
            with pytest.raises(RuntimeError, match="is disabled"):
                run("age", "-e", *recipient, env={"QUORATE_HOME": str(cluster.home)})


def test_any_one_recipient_opens_the_file(cluster: Cluster, key: AgeKey, tmp_path: Path) -> None:
    other = AgeKey(cluster, tmp_path)
    run(program("age-keygen"), "-o", tmp_path / "native")
    file = key.encrypt("age", "-r", other.recipient, "-e", "-i", tmp_path / "native")
    with cluster.grant_withdrawn(key.name):
        for identity in (("-i", other.identity), ("-i", tmp_path / "native"), ("-j", "quorate")):
            opened = run("age", "-d", *identity, stdin=file, env={"QUORATE_HOME": str(cluster.home)})
            assert opened.stdout == MESSAGE
        for tool in ("age", "rage"):
            opened = run(program(tool), "-d", "-i", key.identity, "-i", other.identity, stdin=file)
            assert opened.stdout == MESSAGE and f"key {key.name}:".encode() in opened.stderr
    with pytest.raises(RuntimeError, match=r"no identity matched|did not match"):
        other.decrypt("age", key.encrypt("age"))


def test_identity_is_useless_without_a_home(cluster: Cluster, key: AgeKey, tmp_path: Path) -> None:
    file = key.encrypt("age")
    assert key.decrypt("age", file, QUORATE_HOME="relative") == MESSAGE
    with pytest.raises(RuntimeError, match="must be an absolute path"):
        key.decrypt("age", file, QUORATE_JOURNAL="relative")
    key.identity.write_bytes(cluster.operator("key", "show", key.name, "--age-identity"))
    with pytest.raises(RuntimeError, match="set QUORATE_HOME"):
        key.decrypt("age", file)
    with pytest.raises(RuntimeError, match="must be an absolute path"):
        key.decrypt("age", file, QUORATE_HOME="relative")
    home = shutil.copytree(cluster.home, tmp_path / "moved home")
    assert key.decrypt("age", file, QUORATE_HOME=str(home)) == MESSAGE


def test_sealed_home_needs_its_passphrase(cluster: Cluster, key: AgeKey, tmp_path: Path) -> None:
    home = tmp_path / "sealed"
    passphrase = write_secret(tmp_path / "passphrase", "open sesame, please\r\n")
    env = {"QUORATE_PASSPHRASE_FILE": str(passphrase)}
    options = (f"--dir={home}", "--name=sealed", f"--roster={cluster.home}/roster.json", "--passphrase")
    card = run(BIN / "quorate", "client", "keygen", *options, env=env).stdout.decode().split()[0]
    cluster.operator("client", "add", card)
    cluster.operator("key", "grant", key.name, "--client=sealed")
    file = key.encrypt("age")
    assert key.decrypt("age", file, QUORATE_HOME=str(home), **env) == MESSAGE
    write_secret(passphrase, "wrong")
    with pytest.raises(RuntimeError, match="passphrase"):
        key.decrypt("age", file, QUORATE_HOME=str(home), **env)


def test_other_purposes_have_no_recipient(cluster: Cluster) -> None:
    with pytest.raises(RuntimeError, match="age needs a key with the purpose decrypt"):
        cluster.client("key", "show", cluster.create_key("wrap"), "--age")


def test_newer_stanza_does_not_block_the_others(key: AgeKey) -> None:
    ours = key.encrypt("age").split(b"-> ")[1].split(b"---")[0].decode()
    commands = (
        f"-> add-identity {key.identity.read_text().split()[-1]}\n\n"
        f"-> recipient-stanza 0 quorate v2\n\n-> recipient-stanza 0 {ours}-> done\n\n-> ok\n\n"
    )
    answer = run(BIN / "age-plugin-quorate", "--age-plugin=identity-v1", stdin=commands.encode()).stdout
    assert answer.startswith(b"-> file-key 0\n")


def test_certified_recipient_proves_its_cluster(
    cluster: Cluster, key: AgeKey, monkeypatch: pytest.MonkeyPatch
) -> None:
    plugin = BIN / "age-plugin-quorate"
    plain = key.recipient
    cluster.rotate(key.name)
    cluster.refresh(key.name)
    key.recipient = run(plugin, "--home", cluster.home, "--recipient", key.name).stdout.decode().strip()
    _, fingerprint, *rest = run(plugin, "--inspect", key.recipient).stdout.decode().split()
    assert rest == ["key", key.name, "version", "2"]
    assert fingerprint.encode() in cluster.operator("cluster", "show")

    monkeypatch.setenv("QUORATE_AGE_CLUSTERS", f"{'0' * 64}, {fingerprint}")
    for tool in ("age", "rage", "sops"):
        assert key.decrypt(tool, key.encrypt(tool)) == MESSAGE
    listed = write_secret(key.identity.with_name("recipients"), key.recipient)
    for tool in ("age", "rage"):
        assert key.decrypt(tool, run(tool, "-R", listed, stdin=MESSAGE).stdout) == MESSAGE
    with pytest.raises(RuntimeError, match="has no certificate"):
        run("age", "-r", plain)
    monkeypatch.setenv("QUORATE_AGE_CLUSTERS", "0" * 64)
    with pytest.raises(RuntimeError, match="does not list"):
        key.encrypt("age")


def test_sender_with_a_home_notices_a_deletion(
    cluster: Cluster, key: AgeKey, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("QUORATE_HOME", str(cluster.home))
    for obstacle in (cluster.grant_withdrawn(key.name), cluster.coordinator_stopped()):
        with obstacle:
            file = key.encrypt("age")
        assert key.decrypt("age", file) == MESSAGE
    cluster.operator("key", "schedule-deletion", key.name, "--yes")
    for command in (("age", "-r", key.recipient), (BIN / "age-plugin-quorate", "--recipient", key.name)):
        with pytest.raises(RuntimeError, match="scheduled for deletion"):
            run(*command)


def test_sender_checks_with_any_home_or_refuses(cluster: Cluster, key: AgeKey, tmp_path: Path) -> None:
    def encrypt(**env: str) -> bytes:
        return run(program("age"), "-r", key.recipient, env={"HOME": str(tmp_path), **env}).stdout

    shutil.copytree(cluster.home, tmp_path / ".quorate", ignore=shutil.ignore_patterns("pins"))
    # The home has never heard of the key, so nothing vouches for it in an outage.
    with cluster.coordinator_stopped(), pytest.raises(RuntimeError, match="QUORATE_AGE_OFFLINE=1"):
        encrypt()
    assert encrypt()
    for home, reason in (("relative", "must be an absolute path"), (tmp_path / "absent", "is no home")):
        with pytest.raises(RuntimeError, match=reason):
            encrypt(QUORATE_HOME=str(home))

    passphrase = {"QUORATE_PASSPHRASE_FILE": str(write_secret(tmp_path / "passphrase", "open sesame, sir"))}
    sealed, name = tmp_path / "sealed", f"sender-{key.name}"
    options = (f"--dir={sealed}", f"--name={name}", f"--roster={cluster.home}/roster.json", "--passphrase")
    card = run(BIN / "quorate", "client", "keygen", *options, env=passphrase).stdout.decode().split()[0]
    cluster.operator("client", "add", card)
    assert eventually(lambda: encrypt(QUORATE_HOME=str(sealed), **passphrase))
    cluster.operator("client", "revoke", name)
    with pytest.raises(RuntimeError, match="cannot tell"):
        encrypt(QUORATE_HOME=str(sealed), **passphrase)

    cluster.operator("key", "schedule-deletion", key.name, "--yes")
    with pytest.raises(RuntimeError, match="scheduled for deletion"):
        encrypt()
    with pytest.raises(RuntimeError, match=r"exited with 3.*deletion"):
        cluster.client("key", "show", key.name, "--age")
    assert encrypt(QUORATE_AGE_OFFLINE="1")


def renamed(recipient: str, name: str) -> str:
    """Returns a short recipient with another key name, and with the Bech32 checksum of that."""
    digits = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
    prefix, _, text = recipient.rpartition("1")
    # The format, the fingerprint, the version and the public key come before the name.
    bits = "".join(f"{digits.index(digit):05b}" for digit in text)[: 8 * (1 + 32 + 4 + 32)]
    bits += "".join(f"{byte:08b}" for byte in name.encode())
    words = [int(bits[at : at + 5].ljust(5, "0"), 2) for at in range(0, len(bits), 5)]
    head, check = prefix.encode(), 1
    for word in (*(byte >> 5 for byte in head), 0, *(byte & 31 for byte in head), *words, *bytes(6)):
        top, check = check >> 25, (check & 0x1FFFFFF) << 5 ^ word
        for at, term in enumerate((0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)):
            check ^= term * (top >> at & 1)
    words += [(check ^ 1) >> shift & 31 for shift in range(25, -1, -5)]
    return prefix + "1" + "".join(digits[word] for word in words)


def test_sender_with_a_home_refuses_a_lost_namesake(cluster: Cluster, key: AgeKey, tmp_path: Path) -> None:
    assert renamed(key.recipient, key.name) == key.recipient
    # That is what a sender has if a recovery has lost a key, and a new one has taken its name.
    lost = renamed(AgeKey(cluster, tmp_path).recipient, key.name)
    env = {"QUORATE_HOME": str(cluster.home)}
    for circumstance in (contextlib.nullcontext(), cluster.coordinator_stopped()):
        with circumstance:
            assert run(program("age"), "-r", key.recipient, env=env).stdout
            refused = run(program("age"), "-r", lost, env=env, code=1)
        assert b"has another public key" in refused.stderr
        assert b"QUORATE_AGE_OFFLINE" not in refused.stderr and not refused.stdout


def test_sender_with_a_home_hints_at_a_rotation(cluster: Cluster, key: AgeKey, tmp_path: Path) -> None:
    env = {"QUORATE_HOME": str(cluster.home), "SOPS_AGE_KEY_FILE": str(key.identity)}
    file = write_secret(tmp_path / "a.yaml", key.encrypt("sops"))
    hint = b"has version 2, but this recipient encrypts to version 1"

    def hints(*command: Argument) -> bool:
        return hint in run(*command, stdin=MESSAGE, env=env).stderr

    cluster.rotate(key.name)
    for tool in ("age", "rage"):
        eventually(lambda tool=tool: hints(program(tool), "-r", key.recipient))
    eventually(lambda: hints("sops", "--verbose", "-r", file))
    newer = cluster.client("key", "show", key.name, "--age").decode().strip()
    assert not run("age", "-r", newer, stdin=MESSAGE, env=env).stderr
    run("sops", "rotate", "-i", "--add-age", newer, "--rm-age", key.recipient, file, env=env)
    cluster.operator("key", "disable", key.name, "--version=1")
    assert key.decrypt("sops", file.read_bytes()) == MESSAGE


def test_missing_home_leaves_the_other_ways(cluster: Cluster, key: AgeKey, tmp_path: Path) -> None:
    backup = tmp_path / "backup"
    run(program("age-keygen"), "-o", backup)
    file = key.encrypt("age", "-e", "-i", backup)
    assert key.decrypt("age", file, QUORATE_HOME=str(tmp_path / "absent")) == MESSAGE
    home = shutil.copytree(cluster.home, tmp_path / "home")
    key.identity.write_bytes(
        run(BIN / "quorate", "--home", home, "key", "show", key.name, "--age-identity").stdout
    )
    shutil.rmtree(home)
    both = write_secret(tmp_path / "both", key.identity.read_bytes() + backup.read_bytes())
    for tool in ("age", "rage"):
        opened = run(program(tool), "-d", "-i", both, stdin=file)
        # age tries its own kind of identity first.
        assert opened.stdout == MESSAGE and (tool == "age" or b"is no home" in opened.stderr)
    with pytest.raises(RuntimeError, match="absent is no home"):
        key.decrypt("age", key.encrypt("age"), QUORATE_HOME=str(tmp_path / "absent"))
