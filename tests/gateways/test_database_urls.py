"""Database URLs: they lead where they lead psql, with stricter TLS, and no option is dropped in silence."""

from __future__ import annotations

import os
import random
import re
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

import pytest

from authority import Authority
from harness import BIN, Cluster, free_port, reserve_port, run
from postgres import Postgres, running_postgres

# Whoever reads the store learns from an error where they are.
SIGNPOST = """
    CREATE FUNCTION signpost() RETURNS TABLE (name text, value bytea, tag bytea, revision bigint) AS $$ BEGIN
        RAISE 'reached <% % % % %>', inet_server_addr(), current_setting('port'), current_database(),
            current_user, current_setting('search_path');
    END $$ LANGUAGE plpgsql;
    CREATE VIEW quorate_records AS SELECT * FROM signpost();
    GRANT SELECT ON quorate_records TO PUBLIC"""
VARIABLES = {
    "host": "PGHOST",
    "hostaddr": "PGHOSTADDR",
    "port": "PGPORT",
    "dbname": "PGDATABASE",
    "target_session_attrs": "PGTARGETSESSIONATTRS",
}
EXTRAS = [
    "options=-csearch_path%3Dother,public",
    "application_name=a%26b",
    "connect_timeout=60",
    "keepalives_idle=30&keepalives_count=3",
    "keepalives=0",
    "sslmode=disable",
    "gssencmode=disable",
    "user=admin",
    "dbnam%65=postgres",
]
MISTAKES = ["port=65536", "port=x", "hostaddr=localhost", "prot=1", "port", "sslmode=on", "connect_timeout=x"]


@pytest.fixture(scope="module")
def server() -> Iterator[Postgres]:
    with running_postgres() as server:
        with (server.data / "pg_hba.conf").open("a") as rules:
            rules.write("hostnossl all all 127.0.0.1/32 trust\n")
        for database in ("postgres", server.create_database("quorate")):
            server.sql(database, SIGNPOST)
        server.configure("fsync", "off")
        yield server


def visit(cluster: Cluster, url: str, env: dict[str, str] | None = None) -> str:
    command = (BIN / "quorate-gateway", "store", "create", url, "--store-key=unused", "--home", cluster.home)
    return run(*command, env=env, check=False).stderr.decode()


def random_url(
    rng: random.Random, hosts: list[str], ports: dict[str, list[int]]
) -> tuple[str, dict[str, str]]:
    """Returns a URL and its variables. They always name hosts and ports, so no default server is reached."""
    count, wanted = rng.randint(1, 3), rng.choice(list(ports))

    def draw(values: list[str] | list[int]) -> str:
        return ",".join(map(str, rng.choices(values, k=rng.choice([count] * 8 + [1, 2]))))

    options = {"host": draw(hosts), "port": draw(ports[wanted]), "target_session_attrs": wanted}
    if rng.random() < 0.2:
        options["hostaddr"] = draw(["127.0.0.1", ""])
    if rng.random() < 0.3:
        options["dbname"] = "postgres"
    servers = [quote(host, safe="") for host in rng.choices(hosts, k=count)] if rng.random() < 0.8 else []
    servers = [f"[{host}]" if rng.random() < 0.1 else host for host in servers]
    has_ports = bool(servers) and rng.random() < 0.6
    if has_ports:
        servers = [f"{host}:{rng.choice(ports[wanted])}" for host in servers]
    query, env = rng.sample(EXTRAS, rng.randint(0, 2)), {"PGSSLMODE": "disable"}
    for name, value in options.items():
        # Several hosts without ports have the default port, whatever PGPORT says.
        if rng.random() < 0.4 or (name == "port" and len(servers) > 1 and not has_ports):
            query.append(f"{name}={quote(value, safe=rng.choice(['', ',/']))}")
        else:
            env[VARIABLES[name]] = value
    if rng.random() < 0.1:
        query.append(f"port={draw(ports[wanted])}")
    rng.shuffle(query)
    if rng.random() < 0.08:
        query.append(rng.choice(MISTAKES))
    start = rng.choice(["postgres://quorate", "postgresql://%71uorate", "postgres://quorate:a%40b"])
    path = rng.choice(["", "/", "/postgres", "/quor%61te"])
    return f"{start}@{','.join(servers)}{path}?{'&'.join(query)}", env


@pytest.mark.large
@pytest.mark.parametrize("count", [60, 1000])
def test_urls_lead_where_they_lead_psql(cluster: Cluster, server: Postgres, count: int) -> None:
    seed, dead, reached = int(os.environ.get("QUORATE_SEED", count)), free_port(), 0
    rng = random.Random(seed)
    reserve_port(dead)
    with server.clone() as second, server.clone() as former, server.clone(is_standby=True) as standby:
        former.configure("default_transaction_read_only", "on")
        # The store passes over standbys and read-only servers also where psql would take them.
        ports = {"any": [server.port, second.port, dead]}
        ports["primary"] = [*ports["any"], standby.port]
        ports["read-write"] = [*ports["primary"], former.port]
        for _ in range(count):
            url, env = random_url(rng, ["127.0.0.1", "localhost", str(server.path)], ports)
            psql = run(server.bin / "psql", "-Xw", url, "-c", "TABLE quorate_records", env=env, check=False)
            messages = (psql.stderr.decode(), visit(cluster, url, env))
            expected, found = (re.findall("reached <.*>", message) for message in messages)
            assert found == expected, (seed, url, env, messages)
            reached += len(found)
    assert count / 4 < reached < count


def test_unescaped_passwords_log_in(cluster: Cluster, server: Postgres) -> None:
    place, tls = f"127.0.0.1:{server.port}", f"sslrootcert={server.authority.path}"
    server.sql("postgres", "CREATE ROLE raw LOGIN")
    for password in ("S3cr$e{t?x", "a?b=c", "123?x", "a%1*"):
        server.sql("postgres", f"ALTER ROLE raw PASSWORD '{password}'")
        assert "reached" in visit(cluster, f"postgres://raw:{password}@{place}/quorate?{tls}"), password
    server.sql("postgres", "ALTER ROLE raw PASSWORD 'a@b'")
    for start in (f"{place}/quorate?", f"{place}?dbname=quorate&"):
        assert "reached" in visit(cluster, f"postgres://{start}user=raw&password=a@b&{tls}"), start


def test_option_without_effect_gets_a_warning(cluster: Cluster, server: Postgres) -> None:
    url = server.url("quorate")
    assert "warning" not in visit(cluster, f"{url}&keepalives_count=3&target_session_attrs=read-write")
    idle = {"gssencmode": "require", "load_balance_hosts": "random", "target_session_attrs": "standby"}
    idle |= {"client_encoding": "LATIN1", "keepalives_idle": "soon", "password": "hunter2"}
    message = visit(cluster, url + "".join(f"&{name}={value}" for name, value in idle.items()))
    assert re.findall(r"the option (\w+) has no effect", message) == list(idle)
    assert "reached" in message and "hunter2" not in message


def test_nameless_certificate_needs_its_own_option(
    cluster: Cluster, server: Postgres, tmp_path: Path
) -> None:
    waiver, authority = "&sslmode=verify-ca&verify_hostname=false", str(server.authority.path)
    with server.clone(pem=server.authority.issue_nameless("instance")) as nameless:
        url = nameless.url("quorate")
        assert "reached" in visit(cluster, url + waiver)
        impostor = Authority(tmp_path, server.authority.name)
        for wrong, reason in [
            (url + "&sslmode=verify-ca", "verify_hostname=false"),
            (url + "&sslmode=require", "invalid peer certificate"),
            (url + waiver + "&sslmode=verify-full", "verify_hostname is true"),
            (url.replace(authority, "system") + waiver, "verify_hostname is true"),
            (url.replace(authority, str(impostor.path)) + waiver, "invalid peer certificate"),
        ]:
            assert reason in visit(cluster, wrong, {"PGSSLMODE": "disable"}), wrong
    with server.clone(pem=server.authority.issue_nameless("ended", days=-1)) as ended:
        assert "expired" in visit(cluster, ended.url("quorate") + waiver)
