"""The whole migration from a real Vault, up to its deletion."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Iterator

import pytest

from harness import ROOT, Cluster, Launcher, eventually, free_port, run, write_secret
from migration_guide import Manual
from transit_client import (
    MANAGER,
    TOKEN,
    Transit,
    b64,
    enable_versions,
    initialize_vault,
    payload,
    start_gateway,
    start_vault,
)

KEY, SECRET, SCRIPT = "from-vault", b64(b"salaries"), "clients/gateway/kv_import.py"
PATH = "team/grün + blau"


class SealedVault:
    """A Vault that unseals itself with a Transit key."""

    def __init__(self, launch: Launcher, transit: Transit) -> None:
        self.launch = launch
        vault = self._start(transit)
        shares = {"recovery_shares": 1, "recovery_threshold": 1}
        self.secrets = vault.request("PUT", "/sys/init", shares).json()
        eventually(lambda: vault.request("PUT", "/cubbyhole/a", {"b": "c"}, self.secrets["root_token"]).ok)
        vault.server.kill()

    def open(self, transit: Transit) -> str:
        """Starts the server, uses its root key and its recovery key, and returns its log."""
        vault, token = self._start(transit), self.secrets["root_token"]
        eventually(lambda: "unsealed with stored key" in vault.server.log())
        assert vault.request("GET", "/cubbyhole/a", token=token).json()["data"] == {"b": "c"}
        nonce = vault.request("PUT", "/sys/generate-root/attempt", {}, token).json()["nonce"]
        share = {"nonce": nonce, "key": self.secrets["recovery_keys"][0]}
        assert vault.request("PUT", "/sys/generate-root/update", share, token).json()["complete"]
        vault.server.kill()
        return vault.server.log()

    def _start(self, transit: Transit) -> Transit:
        seal = {"address": transit.url, "token": TOKEN, "mount_path": "transit/", "key_name": KEY}
        return start_vault(self.launch, "sealed", seal={"transit": {**seal, "disable_renewal": "true"}})


def rewrap_by_version(transit: Transit, rows: list[str]) -> Iterator[str]:
    newest = transit.request("GET", f"keys/{KEY}").json()["data"]["latest_version"]
    for row in rows:
        is_outdated = int(row.split(":")[1][1:]) < newest
        yield transit.write(f"rewrap/{KEY}", ciphertext=row)["ciphertext"] if is_outdated else row


def write_versions(vault: Transit) -> None:
    """Leaves the versions 2 and 4 of a secret, under a limit that is lower by now."""
    enable_versions(vault, "secret")
    vault.write(f"/secret/metadata/{PATH}", max_versions=3, custom_metadata={"owner": "ada"})
    for number in range(1, 5):
        vault.write(f"/secret/data/{PATH}", data={"key": number})
    vault.write(f"/secret/destroy/{PATH}", versions=[3])
    vault.write(f"/secret/metadata/{PATH}", max_versions=1, cas_required=True)


def follow_guide(launch: Launcher, old: Transit) -> Transit:
    port = free_port()
    changes = {"invoices": KEY, ":8210": f":{port}", ":9210": f":{free_port()}", SCRIPT: str(ROOT / SCRIPT)}
    changes |= {
        "https://vault.example.org:8200": old.url,
        "create secrets": "create from-kv",
        "grant secrets": "grant from-kv",
        "~/.quorate": str(launch.cluster.home),
        "-key secrets": "-key from-kv",
    }
    # The application keeps its token.
    changes |= {"done > tokens": f"done | sed '1s/ .*/ {TOKEN}/' > tokens"}
    manual = Manual(launch, "From Vault or OpenBao", changes, port)
    *_, copied, plaintext, _, metrics, uses = manual.follow(old)
    assert "1 of 1 secrets" in copied and plaintext == SECRET and f'{{key="{KEY}"}} 2\n' in metrics
    assert "transit.old-key" in uses and "billing" in uses and "mover" in uses
    assert manual.gateway and "rewrap by version" not in manual.gateway.log()
    assert b"transit.token" in launch.cluster.operator("key", "access", "from-kv")
    return Transit(manual.gateway)


def test_everything_opens_without_the_old_server(cluster: Cluster, launch: Launcher) -> None:
    old = start_vault(launch, "old")
    unseal_key = initialize_vault(old)
    forgotten = old.write(f"encrypt/{KEY}", plaintext=SECRET)["ciphertext"]
    sealed = SealedVault(launch, old)
    old.write(f"keys/{KEY}/rotate")
    rows = [old.write(f"encrypt/{KEY}", plaintext=SECRET, key_version=n)["ciphertext"] for n in (1, 2)]
    (launch.path / "old.enc").write_text(rows[0])
    write_versions(old)

    gateway = follow_guide(launch, old)
    assert "upgrading stored keys" in sealed.open(gateway)
    rows = [*rewrap_by_version(gateway, rows), (launch.path / "new.enc").read_text()]
    assert 0 < len(rows[0]) - len(forgotten) <= 540

    # The trial finds a forgotten value, and is undone.
    old.server.kill()
    assert gateway.request("PUT", f"decrypt/{KEY}", {"ciphertext": forgotten}).status_code == 503
    old.server.start()
    assert old.request("PUT", "/sys/unseal", {"key": unseal_key}).ok
    rows += eventually(lambda: list(rewrap_by_version(gateway, [forgotten])))

    old.server.kill()
    shutil.rmtree(launch.path / "old")
    *shell, script = gateway.server.command
    gateway.server.command = (*shell, str(script).split("--old-")[0] + "--timeout-ms=30000")
    gateway.server.restart()
    assert "upgrading stored keys" not in sealed.open(gateway)
    assert [gateway.write(f"decrypt/{KEY}", ciphertext=row)["plaintext"] for row in rows] == [SECRET] * 4
    reads = [gateway.request("GET", f"/secret/data/{PATH}?version={number}") for number in range(1, 5)]
    assert [read.ok and read.json()["data"]["data"]["key"] for read in reads] == [False, 2, False, 4]
    metadata = gateway.request("GET", f"/secret/metadata/{PATH}").json()["data"]
    assert metadata["custom_metadata"] == {"owner": "ada"} and metadata["cas_required"]
    cluster.grant(KEY)
    opened = eventually(
        lambda: cluster.client("decrypt", "--context=protocol=transit", stdin=payload(rows[0]))
    )
    assert opened == b"salaries"


@pytest.fixture(scope="module")
def vault(module_launch: Launcher) -> Transit:
    vault = start_vault(module_launch, "vault")
    initialize_vault(vault)
    return vault


def test_pkcs1v15_ciphertexts_move(cluster: Cluster, launch: Launcher, vault: Transit) -> None:
    key, token = cluster.create_key("wrap"), write_secret(launch.path / "old", TOKEN)
    vault.write(f"keys/{key}", type="rsa-2048")
    old = vault.write(f"encrypt/{key}", plaintext=SECRET, padding_scheme="pkcs1v15")["ciphertext"]
    cluster.rotate(key)
    gateway = start_gateway(
        launch, f"--old-server={vault.url}", f"--old-key={key}", "--old-token-file", token
    )
    assert gateway.request("PUT", f"decrypt/{key}", {"ciphertext": old}).status_code == 400
    new = gateway.write(f"rewrap/{key}", ciphertext=old, decrypt_padding_scheme="pkcs1v15")["ciphertext"]
    paddings = {"decrypt_padding_scheme": "pkcs1v15", "encrypt_padding_scheme": "oaep"}
    items = [{"ciphertext": text, "padding_scheme": "pkcs1v15"} for text in (old, new)]
    items += [{"ciphertext": vault.write(f"rewrap/{key}", ciphertext=old, **paddings)["ciphertext"]}]
    rows = gateway.write(f"decrypt/{key}", batch_input=items)["batch_results"]
    assert [row["plaintext"] for row in rows] == [SECRET] * 3


@pytest.mark.parametrize("has_mandate", [False, True])
def test_second_mount_moves(cluster: Cluster, launch: Launcher, vault: Transit, has_mandate: bool) -> None:
    key, token = cluster.create_key("wrap"), write_secret(launch.path / "old", TOKEN)
    mount, options = f"pii-{key}", (f"--mount=pii-{key}", f"--old-key={key}")
    vault.write(f"/sys/mounts/{mount}", type="transit")
    old = vault.write(f"/{mount}/encrypt/{key}", plaintext=SECRET)["ciphertext"]
    if has_mandate:
        prefix = cluster.give_mandate()
        options = (f"--key-prefix={prefix}", MANAGER, f"--old-key={prefix}{mount}.1/{key}.1={mount}/{key}")
    else:
        cluster.rotate(key)
    gateway = start_gateway(launch, f"--old-server={vault.url}", "--old-token-file", token, *options)
    if has_mandate:
        gateway.write(f"/sys/mounts/{mount}", type="transit")
        gateway.write(f"/{mount}/keys/{key}")
        gateway.write(f"/{mount}/keys/{key}/rotate")
    new = gateway.write(f"/{mount}/rewrap/{key}", ciphertext=old)["ciphertext"]
    assert gateway.write(f"/{mount}/decrypt/{key}", ciphertext=new)["plaintext"] == SECRET


def test_failed_copy_leaves_the_right_settings(cluster: Cluster, launch: Launcher, vault: Transit) -> None:
    store = ("--store", launch.path / "store", "--create-store", "--kv-key", cluster.create_key("wrap"))
    gateway, token = start_gateway(launch, *store, MANAGER), write_secret(launch.path / "token", TOKEN)
    for server in (vault, gateway):
        enable_versions(server, "failing")
    for name, values in {"large": ["b" * 70_000], "lowered": ["b", "b" * 70_000], "small": ["b"]}.items():
        for value in values:
            vault.write(f"/failing/data/{name}", data={"a": value})
        vault.write(f"/failing/metadata/{name}", cas_required=True, custom_metadata={"owner": "ada"})
    vault.write("/failing/metadata/lowered", max_versions=1)

    def settings(server: Transit, name: str) -> list[object]:
        metadata = server.request("GET", f"/failing/metadata/{name}").json()["data"]
        return [
            metadata[key] for key in ("max_versions", "cas_required", "custom_metadata", "oldest_version")
        ]

    mounts = (f"{vault.url}/failing", token, f"{gateway.url}/failing", token)
    for _ in range(2):
        result = run(sys.executable, ROOT / SCRIPT, *mounts, check=False)
        assert result.returncode == 1 and b"1 of 3 secrets" in result.stdout
        assert result.stderr.count(b"the secret has 70008 bytes, and the limit is 65536") == 2
        for name in ("large", "lowered", "small"):
            assert settings(gateway, name) == settings(vault, name), name


def test_version_1_request_gets_vaults_hint(cluster: Cluster, launch: Launcher, vault: Transit) -> None:
    store = ("--store", launch.path / "store", "--create-store", "--kv-key", cluster.create_key("wrap"))
    for server in (vault, start_gateway(launch, *store, MANAGER)):
        enable_versions(server, "hinting")
        for method, body in (("GET", None), ("PUT", {"a": "b"})):
            reply = server.request(method, "/hinting/team/db", body)
            assert reply.status_code == 404
            assert reply.json()["warnings"][0].startswith("Invalid path for a versioned K/V secrets engine.")


def test_copy_names_what_it_leaves_behind(cluster: Cluster, launch: Launcher, vault: Transit) -> None:
    store = ("--store", launch.path / "store", "--create-store", "--kv-key", cluster.create_key("wrap"))
    gateway, token = start_gateway(launch, *store, MANAGER), write_secret(launch.path / "token", TOKEN)

    def copy(old: str, new: str, *options: str) -> str:
        mounts = (f"{vault.url}/{old}", token, f"{gateway.url}/{new}", token)
        result = run(sys.executable, ROOT / SCRIPT, *mounts, *options, check=False)
        assert bool(result.returncode) == bool(result.stderr)
        return result.stderr.decode()

    vault.write("/sys/mounts/kv", type="kv")
    exact = '{"n":[1.10,-0,123456789012345678901234567890]}'
    assert vault.request("PUT", "/kv/a/exact", exact).ok
    vault.write("/kv/large", a="b" * 70_000)
    vault.write("/kv/changed", a="old")
    gateway.write("/kv/changed", a="new")
    assert [line.split(":")[0] for line in copy("kv", "kv").splitlines()] == ["'changed'", "'large'"]
    assert exact in gateway.request("GET", "/kv/a/exact").text
    assert gateway.request("GET", "/kv/changed").json()["data"] == {"a": "new"}

    write_versions(vault)
    enable_versions(gateway, "secret")
    vault.write(f"/secret/delete/{PATH}", versions=[2])
    assert "the other version 2" in copy("secret", "kv")
    assert "deleted versions [2]" in copy("secret", "secret")
    assert copy("secret", "secret", "--drop-deleted") == ""
    vault.write(f"/secret/data/{PATH}", data={"key": 5}, options={"cas": 4})
    assert copy("secret", "secret") == ""
    assert gateway.request("GET", f"/secret/data/{PATH}?version=5").json()["data"]["data"] == {"key": 5}

    # An expiry stops the copy, whether it is the secret's, one version's or the mount's.
    lease = "/secret/metadata/lease"
    vault.write(lease, delete_version_after="1000h")
    vault.write("/secret/data/lease", data={"key": 1})
    assert "delete_version_after is 1000h" in copy("secret", "secret")
    vault.write(lease, delete_version_after="0s")
    assert "version 1 expires" in copy("secret", "secret")
    assert gateway.request("GET", lease).status_code == 404
    vault.write("/secret/config", delete_version_after="2000h")
    assert "incomplete: delete_version_after is 2000h" in copy("secret", "secret")
    assert copy("secret", "secret", "--drop-expiry") == ""
    assert gateway.request("GET", "/secret/data/lease").json()["data"]["data"] == {"key": 1}
