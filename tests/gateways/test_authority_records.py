"""An authority's records: in a database, after a restore, and beside lists that leave revocations out."""

from __future__ import annotations

import fcntl
import json
import os
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key

from harness import BIN, Cluster, eventually, run
from postgres import PASSWORD, Postgres
from stall import overtaken
from test_authority import Authority, import_key, number, openssl, workplace

__all__ = ["workplace"]

UNKNOWN = x509.UnrecognizedExtension(x509.ObjectIdentifier("1.3.6.1.4.1.32473.1"), b"\x05\x00")
ADDRESS = [x509.UniformResourceIdentifier("http://pki.example.org/1.crl")]


def new_authority(cluster: Cluster) -> Authority:
    ca = Authority(cluster, cluster.create_key("sign"))
    ca("root --subject CN=Root --out root.pem")
    return ca


def attempt(ca: Authority, line: str) -> tuple[int, str]:
    """Returns a command's exit code and messages."""
    command = (BIN / "quorate", "--home", ca.cluster.home, "ca", *line.split(), "--key", ca.key)
    result = run(*command, check=False)
    return result.returncode, result.stderr.decode()


def serials(crl: x509.CertificateRevocationList) -> set[int]:
    return {entry.serial_number for entry in crl}


def foreign_list(
    serial: int, extension: x509.ExtensionType | None = None, of_entry: x509.ExtensionType | None = None
) -> bytes:
    """Signs a list of one entry, as the authority's former program would. Extensions are critical."""
    now, key = datetime.now(UTC), load_pem_private_key(Path("ca.key").read_bytes(), None)
    assert isinstance(key, Ed25519PrivateKey)
    entry = x509.RevokedCertificateBuilder(serial, now)
    entry = entry.add_extension(of_entry, critical=True) if of_entry else entry
    crl = x509.CertificateRevocationListBuilder(x509.Name.from_rfc4514_string("CN=Root"))
    crl = crl.last_update(now).next_update(now + timedelta(days=1)).add_revoked_certificate(entry.build())
    crl = crl.add_extension(extension, critical=True) if extension else crl
    return crl.sign(key, None).public_bytes(Encoding.PEM)


def point(flag: int | None = None, reasons: frozenset[x509.ReasonFlags] | None = None) -> x509.ExtensionType:
    users, authorities, indirect, attributes = (index == flag for index in range(4))
    return x509.IssuingDistributionPoint(ADDRESS, None, users, authorities, reasons, indirect, attributes)


def test_partial_lists_never_pass_for_complete(cluster: Cluster) -> None:
    openssl("req -x509 -newkey ed25519 -nodes -keyout ca.key -subj /CN=Root -out root.pem")
    ca = import_key(cluster, "partial-lists")
    base, delta = foreign_list(1), foreign_list(2, x509.DeltaCRLIndicator(1))
    removal = foreign_list(3, of_entry=x509.CRLReason(x509.ReasonFlags.remove_from_crl))
    partial = [
        (delta, "is a delta list"),
        (base + delta, "is a delta list"),
        (removal, "removes entries"),
        *((foreign_list(4, point(flag)), "one kind of certificate") for flag in (0, 1, 3)),
        (foreign_list(4, point(2)), "is indirect"),
        (foreign_list(4, point(reasons=frozenset([x509.ReasonFlags.superseded]))), "some reasons"),
    ]
    for content, reason in partial:
        Path("old.crl").write_bytes(content)
        code, message = attempt(ca, "crl --issuer root.pem --previous old.crl")
        assert code == 2 and reason in message
    assert attempt(ca, "crl --issuer root.pem --out old.crl")[0] == 2

    unusable = [
        (foreign_list(4, UNKNOWN), "unknown critical"),
        (foreign_list(4, of_entry=UNKNOWN), "unknown critical"),
        (foreign_list(4, point(2), x509.CertificateIssuer(ADDRESS)), "entries of other issuers"),
    ]
    for content, reason in unusable:
        Path("old.crl").write_bytes(content)
        with pytest.raises(RuntimeError, match=reason):
            ca.crl("--previous old.crl --accept-incomplete")

    Path("base.crl").write_bytes(base)
    Path("deltas.crl").write_bytes(removal + delta)
    assert serials(ca.crl("--previous base.crl --previous deltas.crl --accept-incomplete")) == {1, 2}
    Path("shard.crl").write_bytes(foreign_list(5, point()))
    code, message = attempt(ca, "crl --issuer root.pem --previous shard.crl")
    assert code == 2 and "shard.crl covers only" in message
    ca.crl("--previous shard.crl --accept-incomplete")
    assert serials(ca.crl()) == {1, 2, 5}


def restore(copy: str) -> None:
    shutil.rmtree("records")
    shutil.copytree(copy, "records")


def test_older_records_undo_no_published_revocation(cluster: Cluster) -> None:
    ca = new_authority(cluster)
    shutil.copytree("records", "unlisted")
    ca("crl --issuer root.pem --out older.crl")
    shutil.copytree("records", "listed")
    ca("revoke 0A --unrecorded")
    shutil.copytree("records", "revoked")
    assert attempt(ca, "crl --issuer root.pem --out published.crl") == (0, "")
    published = number(x509.load_pem_x509_crl(Path("published.crl").read_bytes()))

    for copy, options in (("unlisted", ""), ("listed", "--first"), ("listed", "--out older.crl")):
        restore(copy)
        code, message = attempt(ca, f"crl --issuer root.pem {options}")
        assert code == 2 and f"the nodes have signed list {published}" in message
    assert serials(ca.crl("--previous published.crl")) == {10}

    # These records miss only lists, as after a crash between a signature and its record.
    restore("revoked")
    ca("revoke 0B --unrecorded")
    assert attempt(ca, "crl --issuer root.pem") == (0, "")

    restore("listed")
    code, message = attempt(ca, "crl --issuer root.pem --accept-incomplete")
    assert code == 0 and "warning: the nodes have signed list" in message
    assert attempt(ca, "crl --issuer root.pem") == (0, "")
    # Unrecorded attempts with the records' own revocations hide no list before them.
    restore("listed")
    assert attempt(ca, "crl --issuer root.pem")[0] == 2


def test_new_place_loses_no_unpublished_revocation(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("QUORATE_CA_RECORDS")
    ca = new_authority(cluster)
    sign = "crl --issuer root.pem --out root.crl"
    assert attempt(ca, sign) == (0, "")
    for serial, variable in enumerate(("QUORATE_STATE", "QUORATE_CA_RECORDS"), start=1):
        ca(f"revoke 0{serial} --unrecorded")
        Path(variable).mkdir()
        monkeypatch.setenv(variable, str(Path(variable).resolve()))
        code, message = attempt(ca, sign)
        assert code == 0 and "has recorded no list before" in message
        assert serial in serials(x509.load_pem_x509_crl(Path("root.crl").read_bytes()))
        assert attempt(ca, sign) == (0, "")


def test_unfinished_copy_of_records_is_refused(cluster: Cluster) -> None:
    ca = new_authority(cluster)
    Path("records/quorate-store").write_text(json.dumps({"format": 1, "id": "0" * 32, "is_partial": True}))
    issue = "issue app.csr --issuer root.pem --name a.example.org"
    for line in ("list", "revoke 0A --unrecorded", "crl --issuer root.pem", issue):
        with pytest.raises(RuntimeError, match="a copy to it has not ended"):
            ca(line)


def authority_in_database(
    cluster: Cluster, postgres: Postgres, monkeypatch: pytest.MonkeyPatch
) -> tuple[Authority, str]:
    database = postgres.create_database()
    monkeypatch.setenv("QUORATE_CA_RECORDS", postgres.url(database))
    monkeypatch.setenv("QUORATE_STORE_KEY", cluster.create_key("wrap"))
    run(BIN / "quorate-gateway", "store", "create", postgres.url(database), "--home", cluster.home)
    return new_authority(cluster), database


def end_turn(postgres: Postgres, database: str) -> None:
    ending = "SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory'"
    assert postgres.sql(database, ending) == "t\n"


@pytest.mark.parametrize("rival", [None, "revoke 0A --unrecorded", "crl --issuer root.pem --out root.crl"])
def test_list_that_lost_its_lock_replaces_nothing(
    cluster: Cluster, postgres: Postgres, monkeypatch: pytest.MonkeyPatch, rival: str | None
) -> None:
    ca, database = authority_in_database(cluster, postgres, monkeypatch)
    ca("crl --issuer root.pem --out root.crl")
    # The command waits at this pipe once it has read the records.
    os.mkfifo("pipe")
    with ThreadPoolExecutor(1) as pool:
        slow = pool.submit(attempt, ca, "crl --issuer root.pem --previous pipe --out root.crl")
        with open(eventually(lambda: os.open("pipe", os.O_WRONLY | os.O_NONBLOCK)), "wb") as pipe:
            end_turn(postgres, database)
            if rival:
                ca(rival)
            published = Path("root.crl").read_bytes()
            pipe.write(published)
        code, message = slow.result()
    is_kept = Path("root.crl").read_bytes() == published
    assert (code != 0, "run this one again" in message, is_kept) == (bool(rival),) * 3, message


def test_list_that_stalls_at_its_rename_replaces_nothing(
    cluster: Cluster, postgres: Postgres, monkeypatch: pytest.MonkeyPatch
) -> None:
    ca, database = authority_in_database(cluster, postgres, monkeypatch)
    line = "crl --issuer root.pem --out root.crl"
    command = (BIN / "quorate", "--home", cluster.home, "ca", *line.split(), "--key", ca.key)
    with overtaken("root.crl", "run this one again", *command):
        end_turn(postgres, database)
        ca("revoke 0A --unrecorded")
        ca(line)
    assert serials(x509.load_pem_x509_crl(Path("root.crl").read_bytes())) == {10}


def test_list_waits_for_a_stalled_copy_in_place(cluster: Cluster) -> None:
    ca, line, file = new_authority(cluster), "crl --issuer root.pem --out root.crl", Path("root.crl")
    ca(line)
    # No rename replaces a file with a second name.
    os.link(file, "published.crl")
    older, waiter = file.read_bytes(), re.compile(rf"-> FLOCK .*:{file.stat().st_ino} ")
    with ThreadPoolExecutor(1) as pool, file.open("rb") as stalled:
        fcntl.flock(stalled, fcntl.LOCK_EX)
        newer = pool.submit(ca, line)
        eventually(lambda: waiter.search(Path("/proc/locks").read_text()) is not None)
        assert file.read_bytes() == older
    newer.result()
    assert Path("published.crl").read_bytes() != older


def test_lists_that_wait_their_turn_share_a_file(cluster: Cluster) -> None:
    ca = new_authority(cluster)
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(ca, ["crl --issuer root.pem --out root.crl"] * 3))
    last = x509.load_pem_x509_crl(Path("root.crl").read_bytes())
    assert number(last) == ca.listing()["last_list"]["number"]


def test_folder_refuses_a_store_key(cluster: Cluster) -> None:
    warning = "--store-key has no effect on the folder"
    code, refusal = attempt(new_authority(cluster), "list --store-key unused")
    assert code == 2 and "--store-key has no effect" in refusal
    create = (BIN / "quorate-gateway", "store", "create", "new", "--store-key=unused", "--home", cluster.home)
    refused = run(*create, check=False)
    assert refused.returncode == 78 and warning in refused.stderr.decode()


def test_records_move_to_a_database_that_issuers_share(
    cluster: Cluster, postgres: Postgres, monkeypatch: pytest.MonkeyPatch
) -> None:
    ca = new_authority(cluster)
    first = ca.issue("first.pem").serial_number
    [folder] = Path("records").glob("*/revoked")
    many = set(range(0x1000, 0x1000 + 1100))
    for serial in many:
        (folder / f"{serial:X}.json").write_text('{"format":1,"at":1700000000000}')
    database = postgres.create_database()
    url = f"postgres://quorate:{PASSWORD}@127.0.0.1:{postgres.port}/{database}"
    url += f"?sslrootcert={postgres.authority.path}"
    monkeypatch.setenv("QUORATE_CA_RECORDS", url)
    assert "needs --store-key" in attempt(ca, "list")[1]
    monkeypatch.setenv("QUORATE_STORE_KEY", cluster.create_key("wrap"))
    _, refusal = attempt(ca, "crl --issuer root.pem --first")
    assert "is no store" in refusal
    run(BIN / "quorate-gateway", "store", "copy", "records", "--to", url, "--home", cluster.home)
    shutil.rmtree("records")

    def work(index: int) -> tuple[int, int]:
        serial = ca.issue(f"{index}.pem").serial_number
        ca(f"revoke {index}.pem")
        crl = ca.crl()
        assert serials(crl) >= {serial, *many} and first not in serials(crl)
        return number(crl), len(crl)

    with ThreadPoolExecutor(2) as pool:
        (lower, _), (higher, entries) = sorted(pool.map(work, range(2)))
    assert lower < higher and entries == len(many) + 2
    listing = ca.listing()
    assert len(listing["certificates"]) == len(many) + 4 and listing["last_list"]["number"] == higher
    assert all(PASSWORD not in text for text in (refusal, listing["records"], ca("list --help").decode()))
    assert "is the root of" in attempt(ca, "revoke root.pem")[1]

    ca("revoke first.pem")
    postgres.sql(database, f"UPDATE quorate_records SET value = '' WHERE name LIKE '%{first:X}.json'")
    assert "was altered" in attempt(ca, "crl --issuer root.pem")[1]
    postgres.sql(database, "UPDATE quorate_records SET revision = revision - 1 WHERE name = 'quorate-store'")
    assert "has gone back in time" in attempt(ca, "crl --issuer root.pem")[1]
    postgres.sql(database, "DROP TABLE quorate_records")
    assert "has lost its store" in attempt(ca, "crl --issuer root.pem --first")[1]
