"""What all doors share: the configuration file, exit codes, TLS, probes and metrics."""

from __future__ import annotations

import json
import re
import ssl
import time
from http.client import HTTPSConnection

import pytest
from cryptography.x509 import load_pem_x509_certificate

from authority import Authority
from harness import BIN, ROOT, Argument, Cluster, Launcher, eventually, free_port, program, run, write_secret

GATEWAY = BIN / "quorate-gateway"


def curl(*arguments: Argument) -> str:
    """Returns the response's body, which is empty if the connection fails."""
    return run(program("curl"), "-s", *arguments, check=False).stdout.decode()


def test_gateway_starts_while_the_cluster_is_away(launch: Launcher, cluster: Cluster) -> None:
    port = free_port()
    address = f"127.0.0.1:{port}"
    config = launch.path / "gateway.toml"
    config.write_text(
        f"home = '{cluster.home}'\nmetrics_listen = '{address}'\nrefresh_ms = 200\n"
        "[api]\nsocket = 'api.sock'\nsocket_mode = '660'\n",
        encoding="utf-8-sig",
        newline="\r\n",
    )
    socket = launch.path / "api.sock"
    list_keys = ("--unix-socket", socket, "-XPOST", "localhost/v1/list-keys")
    with cluster.unreachable():
        server = launch.server(GATEWAY, "run", "--config", config, endpoint=port)
        assert (curl(f"{address}/healthz"), curl(f"{address}/readyz")) == ("ok\n", "no quorum\n")
        assert json.loads(curl(*list_keys))["error"] == "unavailable"
    eventually(lambda: curl(f"{address}/readyz") == "ok\n")
    eventually(lambda: json.loads(curl(*list_keys))["names"])

    metrics = curl(f"{address}/metrics")
    assert 'requests_total{door="api",operation="list_keys",outcome="ok"} 1\n' in metrics
    manual = (ROOT / "docs/gateways/README.md").read_text()
    assert [name for name in re.findall(r"# TYPE (\w+)", metrics) if name not in manual] == []
    assert socket.stat().st_mode & 0o777 == 0o660
    assert server.stop() == 0 and not socket.exists()


def test_direct_gateway_sees_nodes_and_keys(launch: Launcher, cluster: Cluster) -> None:
    key = cluster.create_key()
    port = free_port()
    server = launch.gateway(
        "api", "--direct", "--allow-anonymous", "--listen", f"127.0.0.1:{port}", endpoint=port
    )
    eventually(lambda: "all nodes serve" in server.log())
    assert json.loads(curl("-XPOST", f"127.0.0.1:{port}/v1/list-keys"))["names"].count(key) == 1


def test_exit_codes_say_whether_to_retry(launch: Launcher, cluster: Cluster) -> None:
    taken = launch.path / "taken.sock"
    launch.gateway("api", "--socket", taken, endpoint=taken)
    for flags, code, text in [
        (["--sokcet"], 64, b"--socket"),
        (["--socket", taken], 75, b"in use"),
        ([], 78, b"either --listen"),
    ]:
        result = run(GATEWAY, "api", "--home", cluster.home, *flags, check=False)
        assert result.returncode == code and text in result.stderr, result


def test_unnamed_callers_stop_the_start(launch: Launcher, cluster: Cluster) -> None:
    tokens, credentials = write_secret(launch.path / "tokens", "token-for-tests-only"), launch.path / "aws"
    run(GATEWAY, "aws-credentials", "--credentials-file", credentials)
    key = Authority(launch.path).issue("server")
    listen, prefix = "--listen=127.0.0.1:0", "--key-prefix=apps/"
    for flags, reason in [
        (["api", listen], b"--allow-anonymous"),
        (["api", listen, "--tls-cert", key, "--tls-key", key], b"--allow-anonymous"),
        (["api", listen, "--allow-anonymous", "--token-file", tokens], b"either --token-file"),
        (["api", "--socket", launch.path / "api.sock", "--allow-anonymous"], b"needs --listen"),
        (["transit", listen, "--token-file", tokens, prefix], b"gateway=transit for all"),
        (["aws-kms", listen, "--credentials-file", credentials, prefix], b"gateway=aws-kms for all"),
        (["transit", listen, "--token-file", tokens, "--orders-accepted"], b"needs --orders-dir"),
    ]:
        result = run(GATEWAY, *flags, "--home", cluster.home, check=False)
        assert result.returncode == 78 and reason in result.stderr, result


def test_mutual_tls_checks_authority_and_name(launch: Launcher) -> None:
    authority = Authority(launch.path)
    port = free_port()
    flags = ("--listen", f"127.0.0.1:{port}", *authority.mutual_tls(), "--tls-client-name", "app")
    launch.gateway("api", *flags, endpoint=port)
    request = ("--cacert", authority.path, "-XPOST", f"https://127.0.0.1:{port}/v1/list-keys")
    app = authority.issue("app")
    assert "names" in curl(*request, "--cert", app)
    assert not curl(*request)
    assert not curl(*request, "--cert", authority.issue("other"))
    assert not curl(*request, "--cert", Authority(launch.path, "foreign").issue("app"))

    # A new authority replaces the files of the running gateway.
    retired = app.rename(launch.path / "retired.pem")
    successor = Authority(launch.path)
    successor.issue("server")
    eventually(lambda: "names" in curl(*request, "--cert", successor.issue("app")))
    assert not curl(*request, "--cert", retired)


def test_removed_client_loses_its_open_connection(launch: Launcher) -> None:
    authority = Authority(launch.path)
    key, kept, removed = map(authority.issue, ("server", "kept", "removed"))
    listed = write_secret(launch.path / "listed.pem", kept.read_bytes() + removed.read_bytes())
    port = free_port()
    tls = ("--tls-cert", key, "--tls-key", key, "--tls-client-cert", listed)
    server = launch.gateway("api", "--listen", f"127.0.0.1:{port}", *tls, endpoint=port)
    connections = {}
    for client in (kept, removed):
        context = ssl.create_default_context(cafile=authority.path)
        context.load_cert_chain(client)
        connections[client] = HTTPSConnection("127.0.0.1", port, context=context, timeout=60)
        assert b"names" in list_keys(connections[client])

    write_secret(listed, kept.read_bytes())
    eventually(lambda: b"names" in list_keys(connections[kept]) and "reloaded" in server.log())
    assert b"names" in list_keys(connections[kept])
    with pytest.raises((ConnectionError, ssl.SSLError)):
        list_keys(connections[removed])
    eventually(lambda: "no longer admitted" in server.log())


@pytest.mark.large
def test_last_client_ends_with_its_file(launch: Launcher) -> None:
    authority, port = Authority(launch.path), free_port()
    key, client = map(authority.issue, ("server", "last"))
    listed = write_secret(launch.path / "listed.pem", client.read_bytes())
    tls = ("--tls-cert", key, "--tls-key", key, "--tls-client-cert", listed)
    launch.gateway("api", "--listen", f"127.0.0.1:{port}", *tls, endpoint=port)
    request = (
        "--cacert",
        authority.path,
        "--cert",
        client,
        "-XPOST",
        f"https://127.0.0.1:{port}/v1/list-keys",
    )
    assert "names" in curl(*request)
    write_secret(listed, "")
    # The last valid file serves for a minute.
    eventually(lambda: not curl(*request))
    write_secret(listed, client.read_bytes())
    eventually(lambda: "names" in curl(*request))


def list_keys(connection: HTTPSConnection) -> bytes:
    connection.request("POST", "/v1/list-keys", b"{}")
    return connection.getresponse().read()


def test_xks_needs_the_name_of_its_client(launch: Launcher, cluster: Cluster) -> None:
    flags = ("--listen=127.0.0.1:0", "--credentials-file=unread", *Authority(launch.path).mutual_tls())
    result = run(GATEWAY, "xks", "--home", cluster.home, *flags, check=False)
    assert result.returncode == 78 and b"--tls-client-name" in result.stderr, result


def test_log_warns_of_certificates_and_keys(launch: Launcher, cluster: Cluster) -> None:
    authority = Authority(launch.path)
    address = f"127.0.0.1:{free_port()}"
    port = free_port()
    listen = ("--listen", address, f"--metrics-listen=127.0.0.1:{port}", *authority.mutual_tls())
    store = ("--store", launch.path / "store", "--create-store")
    server = launch.gateway("kmip", *listen, *store, "--key", cluster.create_key(), endpoint=port)
    curl("--cacert", authority.path, f"https://{address}")
    warnings = ("renew the TLS certificate", "sent no certificates", "purpose is decrypt, not derive")
    eventually(lambda: all(warning in server.log() for warning in warnings))
    end = load_pem_x509_certificate((launch.path / "ca-server.pem").read_bytes()).not_valid_after_utc
    assert f'expiry_seconds{{door="kmip"}} {end.timestamp():.0f}\n' in curl(f"127.0.0.1:{port}/metrics")


def test_log_warns_of_chains_and_clients(launch: Launcher) -> None:
    authority = Authority(launch.path)
    key = authority.issue("server", days=365)
    chain = write_secret(launch.path / "chain.pem", key.read_bytes() + authority.path.read_bytes())
    address = f"127.0.0.1:{free_port()}"
    port = free_port()
    tls = ("--tls-cert", chain, "--tls-key", key, "--tls-client-ca", authority.path)
    server = launch.gateway(
        "api", "--listen", address, f"--metrics-listen=127.0.0.1:{port}", *tls, endpoint=port
    )
    end = load_pem_x509_certificate(authority.path.read_bytes()).not_valid_after_utc
    eventually(lambda: "renew the TLS certificate" in server.log())
    assert f'expiry_seconds{{door="api"}} {end.timestamp():.0f}\n' in curl(f"127.0.0.1:{port}/metrics")
    ending = authority.issue("ending", days=10, age=355)
    for client in (authority.issue("short-lived"), ending, ending):
        assert "names" in curl(
            "--cacert", authority.path, "--cert", client, "-d{}", f"https://{address}/v1/list-keys"
        )
    assert re.findall(r"client's TLS certificate client=\"(.*?)\"", server.log()) == ["ending"]


def test_joined_files_keep_all_authorities(launch: Launcher) -> None:
    authorities = [Authority(launch.path, name) for name in ("first", "second", "third")]
    prefixes = (b"\xef\xbb\xbf", b"\xef\xbb\xbf", b"subject=Z\xfcrich\n")
    files = (
        prefix + authority.path.read_bytes() for prefix, authority in zip(prefixes, authorities, strict=True)
    )
    joined = write_secret(launch.path / "joined.pem", b"".join(files))
    own = authorities[0].issue("server")
    write_secret(own, prefixes[2] + own.read_bytes())
    port = free_port()
    tls = ("--tls-cert", own, "--tls-key", own, "--tls-client-ca", joined)
    launch.gateway("api", f"--listen=127.0.0.1:{port}", *tls, endpoint=port)
    request = ("--cacert", authorities[0].path, "-XPOST", f"https://127.0.0.1:{port}/v1/list-keys")
    for authority in authorities:
        assert "names" in curl(*request, "--cert", authority.issue("app"))


def test_agent_warns_of_too_many_keys(launch: Launcher, cluster: Cluster) -> None:
    socket = launch.path / "agent.sock"
    keys = [f"--key={cluster.create_key('sign')}" for _ in range(6)]
    server = launch.gateway("ssh-agent", "--socket", socket, *keys, endpoint=socket)
    eventually(lambda: "sshd may refuse logins" in server.log())


def test_gauges_announce_coming_outages(launch: Launcher, cluster: Cluster) -> None:
    key = cluster.create_key()
    cluster.grant(key, "--days", "3")
    tokens = write_secret(launch.path / "tokens", "token-for-tests-only")
    door = free_port()
    port = free_port()
    config = launch.path / "gateway.toml"
    config.write_text(
        f"home = '{cluster.home}'\nmetrics_listen = 'localhost:{port}'\nrefresh_ms = 200\n"
        f"[api]\nlisten = 'localhost:{door}'\ntoken_file = 'tokens'\nrequest_memory_mib = 8\n"
    )
    server = launch.server(GATEWAY, "run", "--config", config, endpoint=port)

    def gauge(series: str) -> int:
        return int(curl(f"127.0.0.1:{port}/metrics").split(series)[1].split()[0])

    curl(
        "--oauth2-bearer", tokens.read_text(), "-d", json.dumps({"key": key}), f"127.0.0.1:{door}/v1/get-key"
    )
    end = eventually(lambda: gauge(f'grant_expiry_seconds{{key="{key}"}}'))
    assert round((end - time.time()) / 86400) == 3 and "the grant ends" in server.log()
    failing = 'reload_failing{door="api",files="credentials"}'
    assert gauge(failing) == 0
    write_secret(tokens, "short")
    eventually(lambda: gauge(failing) == 1)


def test_completions_offer_the_flags_of_a_door() -> None:
    script = (
        run(GATEWAY, "completions", "bash").stdout
        + b"""
        COMP_WORDS=(quorate-gateway transit --orders) COMP_CWORD=2
        $(complete -p quorate-gateway | grep -o '_quorate[^ ]*') quorate-gateway --orders transit
        echo $COMPREPLY
    """
    )
    assert run("bash", stdin=script).stdout == b"--orders-dir\n"
