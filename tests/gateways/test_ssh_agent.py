"""The ssh-agent with OpenSSH and git."""

from __future__ import annotations

import base64
import os
import secrets
import socket
from collections.abc import Sequence
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.serialization import load_ssh_public_identity

from harness import (
    PATIENCE,
    Argument,
    Cluster,
    Launcher,
    build_go,
    eventually,
    library,
    program,
    restart_under_load,
    run,
)


class Agent:
    """A gateway with a signing key, by default a new one, whose public key is in `key.pub` and `signers`."""

    def __init__(
        self, launch: Launcher, offer_all: bool = False, key: str | None = None, flags: Sequence[str] = ()
    ) -> None:
        self.cluster = launch.cluster
        self.path = launch.path
        self.key = key or self.cluster.create_key("sign")
        self.socket = self.path / "agent.sock"
        options = [f"--socket={self.socket}", "--refresh-ms=500", *flags]
        options += [] if offer_all else [f"--key={self.key}"]
        self.server = launch.gateway("ssh-agent", *options, endpoint=self.socket)
        self.export_public_key()

    def export_public_key(self) -> None:
        self.public_key = self.cluster.client("key", "show", self.key, "--ssh")
        (self.path / "key.pub").write_bytes(self.public_key)
        (self.path / "signers").write_bytes(b"me@example.org " + self.public_key)

    def run(self, name: str, *arguments: Argument, stdin: bytes = b"") -> bytes:
        env = {"SSH_AUTH_SOCK": str(self.socket)}
        return run(program(name), *arguments, stdin=stdin, env=env, cwd=self.path).stdout

    def sign_and_verify(self, namespace: str = "file") -> None:
        message = secrets.token_bytes()
        signature = self.path / message.hex()
        signature.write_bytes(self.run("ssh-keygen", "-Ysign", "-fkey.pub", "-n", namespace, stdin=message))
        verify = ("-Yverify", "-fsigners", "-Ime@example.org", "-n", namespace, "-s", signature)
        assert run("ssh-keygen", *verify, stdin=message, cwd=self.path, check=False).returncode == 0

    def init_repository(self) -> None:
        self.run("git", "init")
        for name, value in {
            "user.name": "Me",
            "user.email": "me@example.org",
            "user.signingKey": "key.pub",
            "gpg.format": "ssh",
            "gpg.ssh.allowedSignersFile": "signers",
        }.items():
            self.run("git", "config", name, value)

    def commit_and_verify(self) -> None:
        # Unlike `git commit`, these commands lock no branch, so threads can share the repository.
        tree = self.run("git", "mktree").decode().strip()
        commit = self.run("git", "commit-tree", "-S", "-m", secrets.token_hex(), tree).decode().strip()
        assert self.run("git", "log", "--format=%G? %GS", commit) == b"G me@example.org\n"

    def generate_key(self, kind: str) -> Path:
        self.run("ssh-keygen", "-t", kind, "-N", "", "-f", kind)
        return self.path / kind


@pytest.mark.parametrize("tool", ["ssh-keygen", pytest.param("git", marks=pytest.mark.large)])
def test_signing_follows_the_life_of_a_key(cluster: Cluster, launch: Launcher, tool: str) -> None:
    agent = Agent(launch)
    sign = agent.sign_and_verify
    if tool == "git":
        agent.init_repository()
        sign = agent.commit_and_verify
    sign()
    cluster.refresh(agent.key)
    sign()
    for obstacle, reason in (
        (cluster.grant_withdrawn(agent.key), "refused"),
        (cluster.quorum_lost(), "no quorum"),
    ):
        with obstacle, pytest.raises(RuntimeError, match="agent refused operation"):
            sign()
        assert reason in agent.server.log()
    cluster.rotate(agent.key)
    with pytest.raises(RuntimeError):
        sign()
    agent.export_public_key()
    eventually(lambda: agent.run("ssh-add", "-L") == agent.public_key)
    restart_under_load(agent.server, sign)


def test_grant_permits_git_and_nothing_else(cluster: Cluster, launch: Launcher) -> None:
    agent = Agent(launch)
    cluster.grant(agent.key, "--claim", "ssh.namespace=git")
    agent.init_repository()
    agent.run("git", "commit", "-S", "--allow-empty", "-m", "first")
    agent.run("git", "tag", "-s", "v1", "-m", "first")
    agent.run("git", "verify-tag", "v1")
    assert agent.run("git", "log", "--format=%G? %GS") == b"G me@example.org\n"
    with pytest.raises(RuntimeError, match="agent refused operation"):
        agent.sign_and_verify("file")


@pytest.mark.parametrize("kind", ["ed25519", "ecdsa", "rsa"])
def test_nodes_log_each_issued_certificate(cluster: Cluster, launch: Launcher, kind: str) -> None:
    agent = Agent(launch)
    subject = agent.generate_key(kind)
    agent.run("ssh-keygen", "-U", "-skey.pub", "-IAlice's laptop", "-nalice,ops", "-z7", f"{subject}.pub")
    certificate = load_ssh_public_identity(Path(f"{subject}-cert.pub").read_bytes())
    certificate.verify_cert_signature()
    assert certificate.signature_key() == load_ssh_public_identity(agent.public_key)
    expected = {
        "ssh.purpose": "user-certificate",
        "ssh.key-id": "Alice's laptop",
        "ssh.principals": "alice,ops",
        "ssh.serial": "7",
    }
    assert any(expected.items() <= request["claims"].items() for request in cluster.requests(agent.key))


@pytest.mark.usefixtures("curve_keys")
def test_p256_signs_files_and_certificates(cluster: Cluster, launch: Launcher) -> None:
    agent = Agent(launch, offer_all=True, key="p256")
    listed = agent.run("ssh-add", "-L")
    assert agent.public_key.startswith(b"ecdsa-sha2-nistp256 ") and agent.public_key in listed
    assert b"secp256k1" not in listed
    subject = agent.generate_key("ed25519")
    with cluster.digests_withdrawn("p256"):
        # In half of all signatures, r needs a leading zero.
        for _ in range(6):
            agent.sign_and_verify()
        agent.run("ssh-keygen", "-U", "-skey.pub", "-Ilaptop", "-nalice", f"{subject}.pub")
    certificate = load_ssh_public_identity(Path(f"{subject}-cert.pub").read_bytes())
    certificate.verify_cert_signature()
    assert certificate.signature_key() == load_ssh_public_identity(agent.public_key)


def test_unlisted_keys_do_not_sign(cluster: Cluster, launch: Launcher) -> None:
    agent = Agent(launch)
    (agent.path / "other.pub").write_bytes(cluster.client("key", "show", cluster.create_key("sign"), "--ssh"))
    # This option asks for a signature without listing keys first.
    agent.run("ssh-add", "-T", "key.pub")
    with pytest.raises(RuntimeError, match="agent refused operation"):
        agent.run("ssh-add", "-T", "other.pub")


def test_callers_cannot_change_the_offered_keys(cluster: Cluster, launch: Launcher) -> None:
    cluster.create_key("decrypt", "no-ssh-key")
    agent = Agent(launch, offer_all=True)
    for argument in (agent.generate_key("ed25519"), "-D"):
        with pytest.raises(RuntimeError):
            agent.run("ssh-add", argument)
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(PATIENCE)
        connection.connect(str(agent.socket))
        connection.sendall(b"\0\0\0\0" + b"\xff\xff\xff\xff")
        assert connection.makefile("rb").read() == b"\0\0\0\x01\x05"
    listed = agent.run("ssh-add", "-L")
    assert agent.public_key in listed
    assert b"no-ssh-key" not in listed
    with cluster.unreachable():
        assert agent.run("ssh-add", "-L") == listed


@pytest.mark.parametrize("curve", [None, "p256"])
def test_certificate_of_a_key_is_listed_and_signs(
    cluster: Cluster, launch: Launcher, request: pytest.FixtureRequest, curve: str | None
) -> None:
    if curve:
        request.getfixturevalue("curve_keys")
    key = curve or cluster.create_key("sign")
    (launch.path / "me.pub").write_bytes(cluster.client("key", "show", key, "--ssh"))
    run(program("ssh-keygen"), "-ted25519", "-N", "", "-fca", cwd=launch.path)
    certificate = launch.path / "me-cert.pub"

    def certify() -> bytes:
        run("ssh-keygen", "-sca", "-Ime", "-nme@example.org", "me.pub", cwd=launch.path)
        return certificate.read_bytes().split()[1]

    first = certify()
    agent = Agent(launch, key=key, flags=[f"--certificate={certificate}"])
    assert first in agent.run("ssh-add", "-L")
    assert certify() in agent.run("ssh-add", "-L")
    (agent.path / "key.pub").write_bytes(certificate.read_bytes())
    (agent.path / "signers").write_text(
        "me@example.org cert-authority " + (agent.path / "ca.pub").read_text()
    )
    agent.sign_and_verify()
    if not curve:
        cluster.operator("key", "disable", key)
        with pytest.raises(RuntimeError):
            agent.sign_and_verify()
        eventually(lambda: exchange(agent, b"\x0b") == [b"\x0c" + bytes(4)])


def string(data: bytes) -> bytes:
    return len(data).to_bytes(4) + data


def exchange(agent: Agent, *messages: bytes) -> list[bytes]:
    """Returns the responses to messages on one connection."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(PATIENCE)
        connection.connect(str(agent.socket))
        connection.sendall(b"".join(map(string, messages)))
        stream = connection.makefile("rb")
        return [stream.read(int.from_bytes(stream.read(4))) for _ in messages]


def test_grant_can_exclude_forwarded_connections(cluster: Cluster, launch: Launcher) -> None:
    agent = Agent(launch)
    cluster.grant(agent.key, "--claim", "ssh.forwarded=false")
    query, bind = string(b"query"), string(b"session-bind@openssh.com")
    assert exchange(agent, b"\x1b" + query) == [b"\x1d" + query + query + bind]
    login, forward = (b"\x1b" + bind + string(b"x") * 3 + flag for flag in (b"\0", b"\1"))
    sign = b"\x0d" + string(base64.b64decode(agent.public_key.split()[1])) + string(b"data") + bytes(4)
    responses = exchange(agent, login, sign, sign[:-1] + b"\x40", forward, login, sign, b"\x16" + query)
    assert [response[0] for response in responses] == [6, 14, 5, 6, 6, 5, 5]
    caller = str(os.getuid())
    eventually(lambda: any("freeze the key" in x and caller in x for x in agent.server.log().splitlines()))


@pytest.mark.large
def test_signer_of_step_ca_issues_a_certificate(launch: Launcher) -> None:
    library("/usr/share/gocode/src/github.com/smallstep/certificates")
    signer = build_go(Path(__file__).with_name("step_signer.go"), launch.path)
    agent = Agent(launch)
    certificate = load_ssh_public_identity(agent.run(str(signer), agent.key).strip())
    certificate.verify_cert_signature()
    assert certificate.signature_key() == load_ssh_public_identity(agent.public_key.strip())
