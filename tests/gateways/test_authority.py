"""`quorate ca` beside OpenSSL, Go and pyca/cryptography."""

from __future__ import annotations

import json
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from harness import BIN, Cluster, build_go, program, run

URL = "http://pki.example.org/root.crl"
AUTHORITY = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign\n"


@pytest.fixture(autouse=True)
def workplace(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("QUORATE_CA_RECORDS", str(tmp_path / "records"))
    openssl("req -new -newkey ed25519 -nodes -keyout app.key -subj /CN=app -out app.csr")


@pytest.fixture
def key(cluster: Cluster) -> str:
    return cluster.create_key("sign")


class Authority:
    def __init__(self, cluster: Cluster, key: str) -> None:
        self.cluster = cluster
        self.key = key

    def __call__(self, line: str) -> bytes:
        return self.cluster.client("ca", *line.split(), "--key", self.key)

    def issue(self, out: str, issuer: str = "root.pem") -> x509.Certificate:
        self(f"issue app.csr --issuer {issuer} --name a.example.org --days 9 --crl-url {URL} --out {out}")
        return certificate(out)

    def crl(self, options: str = "") -> x509.CertificateRevocationList:
        return x509.load_pem_x509_crl(self(f"crl --issuer root.pem {options}"))

    def listing(self, options: str = "") -> Any:
        return json.loads(self(f"list --output json {options}"))


def openssl(line: str) -> bytes:
    return run(program("openssl"), *line.split()).stdout


def certificate(path: str) -> x509.Certificate:
    return x509.load_pem_x509_certificate(Path(path).read_bytes())


def number(crl: x509.CertificateRevocationList) -> int:
    return crl.extensions.get_extension_for_class(x509.CRLNumber).value.crl_number


def import_key(cluster: Cluster, name: str) -> Authority:
    cluster.operator("key", "import", name, "--purpose=sign", "--from=ca.key", "--client=client", "--yes")
    return Authority(cluster, name)


def test_renewed_root_keeps_its_certificates_and_revocations(cluster: Cluster) -> None:
    limit = "-addext nameConstraints=critical,permitted;DNS:example.org"
    name = "-subj /DC=org/DC=example/O=A+OU=B/CN=Root -multivalue-rdn"
    openssl(f"req -x509 -newkey ed25519 -nodes -keyout ca.key {name} {limit} -days 30 -out old.pem")
    for leaf, identifier in (("leaf", "keyid"), ("lost", "keyid"), ("strict", "keyid,issuer:always")):
        Path("ext").write_text(f"subjectAltName=DNS:a.example.org\nauthorityKeyIdentifier={identifier}")
        openssl(f"x509 -req -in app.csr -CA old.pem -CAkey ca.key -extfile ext -out {leaf}.pem")
    Path("index").touch()
    Path("number").write_text("7FFFFFFFFFFF00")
    Path("ca.cnf").write_text("[ca]\ndefault_ca=a\n[a]\ndatabase=index\ncrlnumber=number\ndefault_md=default")
    old_ca = "ca -config ca.cnf -keyfile ca.key -cert old.pem"
    openssl(f"{old_ca} -revoke lost.pem -crl_reason superseded")
    openssl(f"{old_ca} -gencrl -crldays 7 -out old.crl")

    ca = import_key(cluster, "imported-root")
    ca("root --renew old.pem --out root.pem")
    ca("root --renew old.pem --keep-serial --out same-serial.pem")
    openssl("verify -check_ss_sig -CAfile root.pem leaf.pem")
    openssl("verify -CAfile same-serial.pem strict.pem leaf.pem")
    old, new = certificate("old.pem"), certificate("root.pem")
    assert (new.not_valid_after_utc - old.not_valid_after_utc).days > 3600
    assert new.serial_number != old.serial_number
    assert all(extension in new.extensions for extension in old.extensions)

    with pytest.raises(RuntimeError, match="--issuer"):
        ca("revoke leaf.pem")
    ca("revoke leaf.pem --issuer root.pem")
    with pytest.raises(RuntimeError, match="--previous"):
        ca.crl()
    [before] = x509.load_pem_x509_crl(Path("old.crl").read_bytes())
    crl = ca.crl("--previous old.crl")
    after = crl.get_revoked_certificate_by_serial_number(before.serial_number)
    assert after is not None and after.revocation_date_utc <= before.revocation_date_utc
    assert list(after.extensions) == list(before.extensions)
    assert (len(crl), number(crl), number(ca.crl())) == (2, 0x7FFFFFFFFFFF01, 0x7FFFFFFFFFFF02)
    ca.issue("new.pem")
    openssl("verify -CAfile old.pem new.pem")


def test_root_of_version_1_issues_and_renews(cluster: Cluster) -> None:
    openssl("req -new -newkey ed25519 -nodes -keyout ca.key -subj /CN=Old -out ca.csr")
    openssl("x509 -req -in ca.csr -signkey ca.key -out old.pem")
    if certificate("old.pem").version != x509.Version.v1:
        openssl("req -x509v1 -key ca.key -subj /CN=Old -config /dev/null -out old.pem")
    ca = import_key(cluster, "first-version")
    ca.issue("leaf.pem", "old.pem")
    # The key's former program may have signed lists, which no log shows.
    ca("root --subject CN=Old --out again.pem")
    with pytest.raises(RuntimeError, match="--previous"):
        ca("crl --issuer again.pem")
    ca("root --renew old.pem --out root.pem")
    openssl("verify -CAfile old.pem leaf.pem")
    openssl("verify -x509_strict -CAfile root.pem leaf.pem")


def test_issuer_comes_in_any_container(cluster: Cluster, key: str) -> None:
    subject = "DC=com,DC=example,OU=a,OU=b,CN=Sub"
    cluster.client("csr", "--key", key, "--usage=authority", "--subject", subject, "--out=sub.csr")
    openssl("req -x509 -newkey ed25519 -nodes -keyout corp.key -subj /CN=Corp -out corp.pem")
    Path("ext").write_text(AUTHORITY)
    openssl("x509 -req -in sub.csr -CA corp.pem -CAkey corp.key -extfile ext -out sub.pem")
    both = "crl2pkcs7 -nocrl -certfile corp.pem -certfile sub.pem"
    p7b = openssl(both)
    files = {
        "der": openssl("x509 -in sub.pem -outform der"),
        "trusted": openssl("x509 -in sub.pem -addtrust serverAuth -trustout"),
        "p7b": p7b,
        "p7c": openssl(f"{both} -outform der"),
        "windows": p7b.replace(b"PKCS7", b"CERTIFICATE").decode().encode("utf-16"),
        "bundle": Path("corp.pem").read_bytes() * 300 + Path("sub.pem").read_bytes(),
    }
    ca = Authority(cluster, key)
    for name, content in files.items():
        Path(name).write_bytes(content)
        assert ca.issue("leaf.pem", name).issuer.rfc4514_string() == "CN=Sub,OU=b,OU=a,DC=example,DC=com"
    openssl("verify -CAfile corp.pem -untrusted sub.pem leaf.pem")
    openssl("pkcs12 -export -nokeys -in sub.pem -passout pass: -out sub.p12")
    with pytest.raises(RuntimeError, match="PKCS#12"):
        ca.issue("leaf.pem", "sub.p12")
    with pytest.raises(RuntimeError, match="its issuer must renew it"):
        ca("root --renew sub.pem")
    with pytest.raises(RuntimeError, match="another issuer"):
        ca("revoke corp.pem --issuer p7b")


@pytest.mark.usefixtures("curve_keys")
def test_openssl_and_go_see_a_revocation(cluster: Cluster, tmp_path: Path) -> None:
    ca = Authority(cluster, "p256")
    ca("root --subject CN=Root --out root.pem")
    for name in ("good", "bad"):
        Path(f"{name}.der").write_bytes(ca.issue(f"{name}.pem").public_bytes(Encoding.DER))
    serial = openssl("x509 -in bad.pem -noout -serial").decode().strip()
    ca(f"revoke {serial} --reason key-compromise")
    assert ca.listing()["unlisted_revocations"] == 1
    ca("crl --issuer root.pem --der --out root.crl")
    assert ca.listing()["unlisted_revocations"] == 0
    check = "verify -x509_strict -crl_check_all -CAfile root.pem -CRLfile root.crl"
    openssl(f"{check} good.pem")
    with pytest.raises(RuntimeError, match="certificate revoked"):
        openssl(f"{check} bad.pem")
    openssl("x509 -in root.pem -outform der -out root.der")
    go = build_go(Path(__file__).with_name("verify_chain.go"), tmp_path)
    for name, revoked in (("good", "false"), ("bad", "true")):
        assert run(go, "root.der", f"{name}.der", "root.crl").stdout.decode() == f"{revoked} [{URL}]\n"

    # This list exceeds what nodes take as a message.
    [folder] = Path("records").glob("*/revoked")
    for serial_number in range(2**127, 2**127 + 2000):
        (folder / f"{serial_number:X}.json").write_text('{"format":1,"at":1700000000000}')
    ca("crl --issuer root.pem --der --out root.crl")
    assert len(x509.load_der_x509_crl(Path("root.crl").read_bytes())) == 2001
    openssl(f"{check} good.pem")


def test_concurrent_commands_lose_no_record(cluster: Cluster, key: str) -> None:
    ca = Authority(cluster, key)
    ca("root --subject CN=Root --out root.pem")

    def work(index: int) -> tuple[int, int]:
        serial = ca.issue(f"{index}.pem").serial_number
        ca(f"revoke {index}.pem")
        crl = ca.crl()
        assert crl.get_revoked_certificate_by_serial_number(serial)
        return number(crl), len(crl)

    with ThreadPoolExecutor(4) as pool:
        numbers, sizes = zip(*sorted(pool.map(work, range(4))), strict=True)
    assert len(set(numbers)) == 4 and list(sizes) == sorted(sizes) and sizes[-1] == 4
    listed = ca.listing()["certificates"]
    assert [entry["state"] for entry in listed] == ["revoked"] * 4 + ["valid"]
    assert (listed[0]["subject"], listed[0]["names"]) == ("CN=a.example.org", ["a.example.org"])
    assert ca.listing("--expiring 30d")["certificates"] == []
    cluster.operator("audit", "find", listed[0]["file"])


def test_mishaps_never_undo_a_revocation(cluster: Cluster, key: str) -> None:
    ca = Authority(cluster, key)
    ca("root --subject CN=Root --out root.pem")
    serial = ca.issue("leaf.pem").serial_number
    with pytest.raises(RuntimeError, match="check the number"):
        ca(f"revoke {serial + 1:x}")
    with pytest.raises(RuntimeError, match="is the root of"):
        ca("revoke root.pem")
    ca("revoke leaf.pem")
    ca("crl --issuer root.pem --out list.pem")
    with pytest.raises(RuntimeError, match="not a revocation list"):
        ca("crl --issuer root.pem --out leaf.pem")
    first = x509.load_pem_x509_crl(Path("list.pem").read_bytes())

    shutil.rmtree("records")
    ca("crl --issuer root.pem --out list.pem")
    second = x509.load_pem_x509_crl(Path("list.pem").read_bytes())
    assert [entry.serial_number for entry in second] == [serial] and number(second) > number(first)

    [record] = Path("records").glob("*/revoked/*")
    record.write_text("{")
    with pytest.raises(RuntimeError, match="is damaged"):
        ca.crl()
    # An entry leaves only after a list that was signed after its certificate's end.
    record.write_text('{"format":1,"at":1000,"not_after":2000}')
    (record.parent.parent / "last-list.json").unlink()
    assert [len(ca.crl("--first")), len(ca.crl())] == [1, 0]

    # A certificate that cannot be recorded is not handed out.
    issued = record.parent.parent / "issued"
    issued.rmdir()
    issued.touch()
    with pytest.raises(RuntimeError, match="records"):
        ca.issue("unrecorded.pem")
    assert not Path("unrecorded.pem").exists()


@pytest.mark.usefixtures("curve_keys")
def test_authority_key_refuses_presignatures(cluster: Cluster) -> None:
    def warnings(out: str) -> str:
        line = f"ca root --key strict-root --subject CN=Root --out {out}".split()
        return run(BIN / "quorate", "--home", cluster.home, *line).stderr.decode()

    cluster.operator("key", "create", "strict-root", "--authority", "--client=client")
    assert "no presignatures" in cluster.client("key", "show", "strict-root").decode()
    assert "presignatures" not in warnings("strict.pem")
    assert "prime256v1" in openssl("x509 -in strict.pem -noout -text").decode()
    cluster.operator("key", "require", "strict-root", "--presignatures")
    assert "key require strict-root --no-presignatures" in warnings("lax.pem")


def test_client_is_added_by_its_card(cluster: Cluster) -> None:
    def keygen(name: str) -> str:
        return cluster.client("client", "keygen", "--name", name, "--dir", name).decode().splitlines()[0]

    lines = [keygen(f"card-{index}") for index in range(4)]
    cluster.operator("client", "add", "card-0/client.card")
    cluster.operator("client", "add", "card-1")
    cluster.operator("client", "add", Path("card-2/client.card").read_text())
    cluster.operator("client", "add", "renamed", "card-3/client.card")
    known = json.loads(cluster.operator("--output=json", "client", "list", "--brief"))
    expected = {*lines[:3], lines[3].replace("card-3", "renamed")}
    assert expected <= {f"{client['name']}={client['key']}" for client in known}
