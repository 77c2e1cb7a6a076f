"""The limits on replays, connections and memory."""

from __future__ import annotations

import contextlib
import http.client
import json
import socket

import boto3
import grpc
import pytest
import requests
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials

from harness import PATIENCE, Cluster, Launcher, eventually, free_port
from xks_client import XksClient, b64, body


def connect(port: int, source: str = "127.0.0.1") -> contextlib.closing[http.client.HTTPConnection]:
    return contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, PATIENCE, (source, 0)))


def post(connection: http.client.HTTPConnection, path: str, data: bytes = b"", **headers: str) -> str:
    connection.request("POST", path, data, headers)
    return connection.getresponse().read().decode()


def start_aws(launch: Launcher, door: str, *flags: str) -> XksClient:
    port = free_port()
    credentials = launch.path / f"credentials-{port}"
    client = XksClient.create(port, credentials)
    launch.gateway(
        door, f"--listen=127.0.0.1:{port}", "--credentials-file", credentials, *flags, endpoint=port
    )
    return client


def test_xks_answers_no_replay(cluster: Cluster, launch: Launcher) -> None:
    operation = f"keys/{cluster.create_key('wrap')}/encrypt"
    data = json.dumps(body(plaintext=b64(b"secret"))).encode()
    for window, repeat in ((600_000, "authenticationTag"), (0, "signature has been used")):
        aws = start_aws(launch, "xks", f"--repeat-window-ms={window}")
        request = (f"{aws.path}/{operation}", data)
        headers = aws.headers(operation, data)
        with connect(aws.port) as first, connect(aws.port) as retry, connect(aws.port, "127.0.0.2") as other:
            assert "authenticationTag" in post(first, *request, **headers)
            assert "signature has been used" in post(other, *request, **headers)
            assert repeat in post(retry, *request, **headers)


def test_xks_retry_may_take_another_proxy(cluster: Cluster, launch: Launcher) -> None:
    operation = f"keys/{cluster.create_key('wrap')}/encrypt"
    data = json.dumps(body(plaintext=b64(b"secret"))).encode()
    aws = start_aws(launch, "xks", "--allow-plaintext", "--repeat-window-ms=600000")
    headers = aws.headers(operation, data)
    for proxy in ("127.0.0.1", "127.0.0.2"):
        with connect(aws.port, proxy) as connection:
            assert "authenticationTag" in post(connection, f"{aws.path}/{operation}", data, **headers)


def test_xks_repeat_reaches_no_node(cluster: Cluster, launch: Launcher) -> None:
    key = cluster.create_key("wrap")
    operation = f"keys/{key}/encrypt"
    data = json.dumps(body(plaintext=b64(b"secret"))).encode()
    aws = start_aws(launch, "xks", "--repeat-window-ms=600000")
    headers = aws.headers(operation, data)
    answers = [aws.send("POST", operation, data, headers) for _ in range(12)]
    assert answers == [answers[0]] * 12
    assert 2 <= len(cluster.requests(key)) <= len(cluster.nodes)
    assert aws.decrypt(key, answers[0]) == b"secret"


@pytest.mark.parametrize(
    ("flags", "elsewhere"), [((), "Plaintext"), (("--unshared-credentials",), "has been used")]
)
def test_copies_are_told_from_equal_calls(launch: Launcher, flags: tuple[str, ...], elsewhere: str) -> None:
    aws = start_aws(launch, "aws-kms", "--allow-plaintext", "--repeat-window-ms=600000", *flags)
    session = boto3.Session(aws.access_key_id, aws.secret, region_name="eu-west-1")
    no_retries = Config(retries={"total_max_attempts": 1})
    kms = session.client("kms", endpoint_url=f"http://127.0.0.1:{aws.port}", config=no_retries)
    sent = []
    kms.meta.events.register("before-send", lambda request, **_: sent.append(request))
    # Call until two calls fall into one second, and so have one signature.
    while len({request.headers["Authorization"] for request in sent}) == len(sent):
        kms.generate_random(NumberOfBytes=16)
    request = sent[-1]
    with connect(aws.port) as same_host, connect(aws.port, "127.0.0.2") as other_host:
        assert "has been used" in post(same_host, "/", request.body, **request.headers)
        retry = {**request.headers, "amz-sdk-request": "attempt=2"}
        assert "Plaintext" in post(same_host, "/", request.body, **retry)
        equal_call = {**request.headers, "amz-sdk-invocation-id": "another"}
        assert elsewhere in post(other_host, "/", request.body, **equal_call)


def test_equal_kms_calls_pass_only_briefly(launch: Launcher) -> None:
    aws = start_aws(launch, "aws-kms")
    data = b'{"NumberOfBytes": 16}'

    def sign(headers: dict[str, str]) -> dict[str, str]:
        headers = {"X-Amz-Target": "TrentService.GenerateRandom", **headers}
        request = AWSRequest("POST", f"http://127.0.0.1:{aws.port}/", headers, data)
        SigV4Auth(Credentials(aws.access_key_id, aws.secret), "kms", "eu-west-1").add_auth(request)
        return dict(request.headers)

    plain = sign({})
    with_id = sign({"amz-sdk-invocation-id": "1"})
    with connect(aws.port) as first, connect(aws.port, "127.0.0.2") as second:
        assert len({json.loads(post(host, "/", data, **plain))["Plaintext"] for host in (first, second)}) == 2
        assert "Plaintext" in post(first, "/", data, **with_id)
        for host in (first, second):
            assert "ThrottlingException" in post(host, "/", data, **with_id)
        eventually(lambda: "ThrottlingException" in post(first, "/", data, **plain))
        assert "Plaintext" in post(first, "/", data, **sign({}))


def test_one_address_cannot_take_all_connections(launch: Launcher) -> None:
    port = free_port()
    launch.gateway(
        "api", "--allow-anonymous", f"--listen=localhost:{port}", "--connections-per-address=1", endpoint=port
    )

    def is_served(source: str) -> bool:
        with connect(port, source) as connection, contextlib.suppress(ConnectionError):
            return "no such call" in post(connection, "/")
        return False

    with connect(port, "127.0.0.2") as held:
        post(held, "/")
        assert not is_served("127.0.0.2") and is_served("127.0.0.3")
    eventually(lambda: is_served("127.0.0.2"))


def test_requests_in_progress_share_bounded_memory(cluster: Cluster, launch: Launcher) -> None:
    port = free_port()
    launch.gateway(
        "api", "--allow-anonymous", f"--listen=127.0.0.1:{port}", "--request-memory-mib=1", endpoint=port
    )
    url = f"http://127.0.0.1:{port}/v1"
    with contextlib.ExitStack() as stalled, grpc.insecure_channel(f"127.0.0.1:{port}") as channel:
        # Each counts 16 KiB and its head, so 63 fill a MiB. The interim response shows that it counts.
        for _ in range(63):
            upload = stalled.enter_context(socket.create_connection(("127.0.0.1", port), PATIENCE))
            upload.sendall(b"POST /v1/encrypt HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n")
            assert upload.recv(100).startswith(b"HTTP/1.1 100")
        for call in ("list-keys", "encrypt-stream"):
            assert requests.post(f"{url}/{call}", timeout=PATIENCE).status_code == 429
        with pytest.raises(grpc.RpcError, match="RESOURCE_EXHAUSTED"):
            channel.unary_unary("/quorate.gateway.v1.Gateway/ListKeys")(b"", PATIENCE)
        stalled.close()
        eventually(lambda: requests.post(f"{url}/list-keys", timeout=PATIENCE).ok)
        with pytest.raises(grpc.RpcError, match="request-memory-mib"):
            channel.unary_unary("/quorate.gateway.v1.Gateway/ListKeys")(bytes(2 << 20), PATIENCE)
    headers = {"Quorate-Key": cluster.create_key()}
    stream = requests.post(f"{url}/encrypt-stream", bytes(2 << 20), headers=headers, timeout=PATIENCE)
    assert len(stream.content) > 2 << 20
