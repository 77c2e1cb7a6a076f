"""Quorate's own API with stock gRPC stubs, curl, and the examples in clients/gateway."""

from __future__ import annotations

import hashlib
import importlib
import json
import os
import socket
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import grpc
import pytest
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import load_der_public_key, load_pem_public_key
from google.protobuf import json_format
from grpc import StatusCode
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection_pb2, reflection_pb2_grpc
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase

from harness import (
    PATIENCE,
    ROOT,
    Argument,
    Cluster,
    Launcher,
    eventually,
    free_port,
    program,
    restart_under_load,
    run,
    write_secret,
)
from transit_client import b64, start_gateway

EXAMPLES = ROOT / "clients/gateway"
CONTEXT = {"app": 'Zürich "billing"'}
MIB = 1024 * 1024

pytestmark = pytest.mark.usefixtures("stubs")


def path_of(method: str) -> str:
    return "".join(f"-{c.lower()}" if c.isupper() else c for c in method)[1:]


def to_json(request: Any) -> bytes:
    """Also writes empty fields, since the gateway takes no missing plaintext for an empty one."""
    return json_format.MessageToJson(request, always_print_fields_with_no_presence=True).encode()


class Api:
    """A gateway on loopback with a generated client."""

    def __init__(self, launch: Launcher, *flags: Argument) -> None:
        port = free_port()
        address = f"127.0.0.1:{port}"
        self.url = f"http://{address}"
        if "--token-file" not in flags:
            flags += ("--allow-anonymous",)
        self.server = launch.gateway("api", "--listen", address, "--refresh-ms", "500", *flags, endpoint=port)
        self.channel = grpc.insecure_channel(address, options=[("grpc.max_reconnect_backoff_ms", 200)])
        self.messages = importlib.import_module("gateway_pb2")
        self.services = importlib.import_module("gateway_pb2_grpc")
        self.stub = self.services.GatewayStub(self.channel)

    def method(self, name: str) -> tuple[Any, Any]:
        """Returns a method's stub, and the class of its response."""
        services = self.messages.DESCRIPTOR.services_by_name.values()
        service = next(service for service in services if name in service.methods_by_name)
        stub = getattr(self.services, f"{service.name}Stub")(self.channel)
        return getattr(stub, name), getattr(self.messages, service.methods_by_name[name].output_type.name)

    def grpc(self, method: str, **fields: Any) -> Any:
        request = getattr(self.messages, f"{method}Request")(**fields)
        return self.method(method)[0](request, timeout=PATIENCE)

    def json(self, method: str, **fields: Any) -> Any:
        """Makes the same call as `grpc`, in the JSON that protobuf's own library writes and reads."""
        request = getattr(self.messages, f"{method}Request")(**fields)
        status, body = self.post(path_of(method), to_json(request))
        assert status == 200, body
        return json_format.Parse(body, self.method(method)[1]())

    def post(self, path: str, body: bytes = b"", *headers: str) -> tuple[int, bytes]:
        flags = (
            "-sS",
            "-w%{http_code}",
            "--expect100-timeout",
            "60",
            "--data-binary",
            "@-",
            *(f"-H{header}" for header in headers),
        )
        output = run(program("curl"), *flags, f"{self.url}/v1/{path}", stdin=body).stdout
        return int(output[-3:]), output[:-3]

    def stream(self, method: str, data: bytes, piece: int = MIB, **first: Any) -> bytes:
        pieces = (
            self.messages.StreamRequest(data=data[at : at + piece]) for at in range(0, len(data), piece)
        )
        requests = iter([self.messages.StreamRequest(**first), *pieces])
        return b"".join(response.data for response in getattr(self.stub, method)(requests, timeout=PATIENCE))

    def is_serving(self) -> bool:
        response = health_pb2_grpc.HealthStub(self.channel).Check(health_pb2.HealthCheckRequest())
        return response.status == response.SERVING


@contextmanager
def fails(code: StatusCode, text: str) -> Iterator[None]:
    with pytest.raises(grpc.RpcError) as error:
        yield
    assert error.value.code() == code and text in error.value.details(), error.value


@pytest.fixture(scope="module")
def stubs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    out = tmp_path_factory.mktemp("stubs")
    flags = (f"-I{ROOT}/proto/quorate/gateway/v1", "--python_out=.", "--grpc_python_out=.")
    run(sys.executable, "-m", "grpc_tools.protoc", *flags, "gateway.proto", cwd=out)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(out)
        yield out


@pytest.fixture(scope="module")
def api(module_launch: Launcher, stubs: Path) -> Api:
    return Api(module_launch)


@pytest.fixture(scope="module")
def keys(cluster: Cluster) -> dict[str, str]:
    return {purpose: cluster.create_key(purpose) for purpose in ("decrypt", "sign", "derive", "wrap")}


@pytest.fixture(params=["grpc", "json"])
def call(api: Api, request: pytest.FixtureRequest) -> Any:
    return getattr(api, request.param)


@pytest.mark.parametrize("purpose", ["decrypt", "wrap"])
def test_ciphertexts_are_those_of_the_cli(
    call: Any, keys: dict[str, str], cluster: Cluster, purpose: str
) -> None:
    key = keys[purpose]
    assert (
        cluster.client("decrypt", stdin=call("Encrypt", key=key, plaintext=b"\xff\0").ciphertext) == b"\xff\0"
    )
    response = call("Decrypt", ciphertext=cluster.client("encrypt", "--key", key, stdin=b"back"))
    assert (response.plaintext, response.key, response.version) == (b"back", key, 1)
    assert key in call("ListKeys").names


def test_data_keys_move_between_keys_and_contexts(call: Any, keys: dict[str, str]) -> None:
    data_key = call("GenerateDataKey", key=keys["decrypt"], context=CONTEXT)
    assert len(data_key.plaintext) == 32
    moved = call("Reencrypt", key=keys["wrap"], ciphertext=data_key.ciphertext, context=CONTEXT).ciphertext
    moved = call("Reencrypt", ciphertext=moved, context=CONTEXT, new_context={"a": "b"}).ciphertext
    assert (
        call("Decrypt", key=keys["wrap"], ciphertext=moved, context={"a": "b"}).plaintext
        == data_key.plaintext
    )
    assert not call("GenerateDataKey", key=keys["decrypt"], without_plaintext=True).plaintext


def test_signatures_are_plain_ed25519(call: Any, keys: dict[str, str]) -> None:
    key = keys["sign"]
    public = Ed25519PublicKey.from_public_bytes(call("GetKey", key=key).public_key)
    public.verify(call("Sign", key=key, message=b"one").signature, b"one")
    signatures = call("SignBatch", key=key, messages=[b"", b"two"]).signatures
    public.verify(signatures[0], b"")
    assert call("Verify", key=key, message=b"two", signature=signatures[1]).version == 1


@pytest.mark.usefixtures("curve_keys")
@pytest.mark.parametrize("key", ["p256", "secp256k1"])
def test_ecdsa_signatures_verify_elsewhere(call: Any, key: str) -> None:
    described = call("GetSigningKey", key=key).key
    public = load_der_public_key(described.spki)
    assert described.algorithm == f"ecdsa-{key}" and described in call("ListSigningKeys").keys
    assert public == load_pem_public_key(described.pem.encode())
    assert described.public_key == call("GetKey", key=key).public_key == described.spki[-65:]
    digest = hashlib.sha256(b"one").digest()
    for method, data in (("Message", {"message": b"one"}), ("Digest", {"digest": digest})):
        signature = call(f"Sign{method}", key=key, format="der", **data).signature
        public.verify(signature, b"one", ECDSA(SHA256()))
        assert call(f"Verify{method}", key=key, format="der", signature=signature, **data).version == 1
    raw = call("SignBatch", key=key, messages=[b"", b"two"]).signatures[1]
    public.verify(
        encode_dss_signature(int.from_bytes(raw[:32]), int.from_bytes(raw[32:])), b"two", ECDSA(SHA256())
    )
    assert call("Verify", key=key, message=b"two", signature=raw).version == 1


def test_ecdsa_key_signs_after_a_refresh(api: Api, cluster: Cluster) -> None:
    key = cluster.create_curve_key("secp256k1")
    api.grpc("SignMessage", key=key, message=b"one")
    cluster.refresh(key)
    api.grpc("SignMessage", key=key, message=b"two")


@pytest.mark.usefixtures("curve_keys")
def test_mistakes_in_signing_are_named(api: Api, keys: dict[str, str], cluster: Cluster) -> None:
    for method, request, text in [
        ("SignDigest", {"key": "p256", "digest": bytes(31)}, "32 bytes"),
        ("SignDigest", {"key": keys["sign"], "digest": bytes(32)}, "only an ECDSA key"),
        ("SignMessage", {"key": keys["sign"], "format": "der"}, "format"),
        ("SignMessage", {"key": "p256", "message": bytes(MIB)}, "bytes"),
        ("VerifyMessage", {"key": "p256", "signature": b"\1" * 64}, "version 1"),
        ("VerifyMessage", {"key": "p256", "signature": b"\1" * 64, "format": "der"}, "not DER"),
    ]:
        with fails(StatusCode.INVALID_ARGUMENT, text):
            api.grpc(method, **request)
    for method, key in (("GetSigningKey", keys["wrap"]), ("Encrypt", "p256"), ("Wrap", "p256")):
        with fails(StatusCode.FAILED_PRECONDITION, key):
            api.grpc(method, key=key)
    with cluster.digests_withdrawn("p256"), fails(StatusCode.PERMISSION_DENIED, "sign-digest"):
        api.grpc("SignDigest", key="p256", digest=b"\1" * 32)


def test_disabled_versions_are_out_of_service(api: Api, cluster: Cluster) -> None:
    key = cluster.create_key("sign")
    old = api.grpc("SignMessage", key=key, version=1).signature
    cluster.rotate(key)
    with fails(StatusCode.FAILED_PRECONDITION, "version"):
        api.grpc("SignMessage", key=key, version=1)
    assert {entry.name: entry.version for entry in api.grpc("ListSigningKeys").keys}[key] == 2
    new = api.grpc("SignMessage", key=key).signature
    cluster.operator("key", "disable", key, "--version=2")
    eventually(lambda: key not in [entry.name for entry in api.grpc("ListSigningKeys").keys])
    # The list comes from the nodes, and the state only with the gateway's next refresh.
    eventually(lambda: api.post("get-key", json.dumps({"key": key}).encode())[0] == 400)
    for version in (0, 2):
        for method in ("Verify", "VerifyMessage", "GetKey", "GetSigningKey"):
            signature = {"signature": new} if "Verify" in method else {}
            with fails(StatusCode.FAILED_PRECONDITION, "version 2 is disabled"):
                api.grpc(method, key=key, version=version, **signature)
    assert api.grpc("Verify", key=key, signature=old).version == 1


def test_doors_verify_without_a_grant(api: Api, launch: Launcher, cluster: Cluster) -> None:
    key = cluster.create_key("sign")
    signatures = {1: api.grpc("SignMessage", key=key, message=b"a").signature}
    cluster.rotate(key)
    signatures[2] = api.grpc("SignMessage", key=key, message=b"a").signature
    cluster.operator("key", "ungrant", key, "--client=client")
    cluster.operator("key", "disable", key, "--version=1")
    fresh, transit = Api(launch), start_gateway(launch)
    with fails(StatusCode.PERMISSION_DENIED, "not granted"):
        fresh.grpc("SignMessage", key=key)
    for method in ("Verify", "VerifyMessage", "GetKey", "GetSigningKey"):
        old, new = (
            {"message": b"a", "signature": s} if "Verify" in method else {} for s in signatures.values()
        )
        answer = fresh.grpc(method, key=key, **new)
        assert (answer.key if method == "GetSigningKey" else answer).version == 2
        with fails(StatusCode.FAILED_PRECONDITION, "version 1 is disabled"):
            fresh.grpc(method, key=key, version=1, **old)
    old, new = (f"vault:v{version}:{b64(signature)}" for version, signature in signatures.items())
    assert transit.write(f"verify/{key}", input=b64(b"a"), signature=new) == {"valid": True}
    with pytest.raises(RuntimeError, match="400"):
        transit.write(f"verify/{key}", input=b64(b"a"), signature=old)
    assert list(transit.request("GET", f"keys/{key}").json()["data"]["keys"]) == ["2"]
    cluster.operator("key", "disable", key)
    eventually(lambda: fresh.post("get-key", json.dumps({"key": key}).encode())[0] == 400)


def test_derivation_depends_on_input_and_context(call: Any, keys: dict[str, str]) -> None:
    first, second = call("DeriveBatch", key=keys["derive"], inputs=[b"a", b"b"], version=1).secrets
    assert call("Derive", key=keys["derive"], version=1, input=b"b").secret == second != first
    assert call("Derive", key=keys["derive"], version=1, input=b"b", context=CONTEXT).secret != second


def test_wrapping_adds_32_bytes(call: Any, api: Api, keys: dict[str, str]) -> None:
    wrapped = call("Wrap", key=keys["wrap"], plaintext=b"12345", associated_data=b"disk").wrapped
    assert len(wrapped) == 37
    request = {"key": keys["wrap"], "wrapped": wrapped, "version": 1}
    assert call("Unwrap", **request, associated_data=b"disk").plaintext == b"12345"
    with fails(StatusCode.INVALID_ARGUMENT, "changed"):
        api.grpc("Unwrap", **request)


def test_bad_items_of_a_batch_fail_alone(call: Any, keys: dict[str, str]) -> None:
    first, last = call("EncryptBatch", key=keys["decrypt"], plaintexts=[b"first", b""]).ciphertexts
    foreign = call("Encrypt", key=keys["wrap"], plaintext=b"foreign").ciphertext
    results = call("DecryptBatch", key=keys["decrypt"], ciphertexts=[first, foreign, last[:-1], last]).results
    seen = [result.plaintext if result.HasField("plaintext") else result.code for result in results]
    assert seen == [b"first", "invalid_ciphertext", "invalid_ciphertext", b""]
    assert [bool(result.error) for result in results] == [False, True, True, False]


def test_missing_data_is_not_empty(api: Api, keys: dict[str, str]) -> None:
    for path, key, field in [
        ("encrypt", "decrypt", "plaintext"),
        ("wrap", "wrap", "plaintext"),
        ("sign", "sign", "message"),
        ("sign-message", "sign", "message"),
    ]:
        for data, status in (({}, 400), ({field: None}, 400), ({field: ""}, 200)):
            code, body = api.post(path, json.dumps({"key": keys[key], **data}).encode())
            assert code == status and (code == 200 or f"`{field}`".encode() in body), (path, body)
    for path, request in [
        ("encrypt-each", {"items": [{"key": keys["decrypt"], "plaintext": None}]}),
        ("encrypt-batch", {"key": keys["decrypt"], "plaintexts": [None]}),
    ]:
        assert api.post(path, json.dumps(request).encode())[0] == 400


def test_no_pair_of_a_context_is_dropped(api: Api, keys: dict[str, str]) -> None:
    key, twice = keys["decrypt"], '{"row": "1", "row": "2"}'
    for path, body, headers, text in [
        ("encrypt", f'{{"key": "{key}", "plaintext": "", "context": {twice}}}', [], b"only once"),
        ("encrypt", f'{{"key": "{key}", "plaintext": "", "claims": {twice}}}', [], b"only once"),
        ("encrypt-stream", "a", [f"Quorate-Key: {key}", f"Quorate-Context: {twice}"], b"only once"),
        ("encrypt-stream", "a", [f"Quorate-Key: {key}", 'Quorate_Context: {"a": "b"}'], b"unknown header"),
        ("encrypt-stream", "a", [f"Quorate-Key: {key}", 'X-Quorate-Context: {"a": "b"}'], b"unknown header"),
    ]:
        status, answer = api.post(path, body.encode(), *headers)
        assert status == 400 and text in answer, (body, headers)


def each(call: Any, method: str, items: list[dict[str, Any]]) -> list[Any]:
    """Calls the method of `Records` for a single one, and returns each item's response or error."""
    outcomes = [outcome.ListFields() for outcome in call(f"{method}Each", items=items).results]
    assert [len(fields) for fields in outcomes] == [1] * len(items)
    return [fields[0][1] for fields in outcomes]


def alone(api: Api, method: str, item: dict[str, Any], *headers: str) -> tuple[str, str, bool]:
    """Returns what a single call fails with, in the form of `facts`."""
    request = getattr(api.messages, f"{method}Request")(**item)
    body = json.loads(api.post(path_of(method), to_json(request), *headers)[1])
    return body["error"], body["code"], body["retryable"]


def facts(error: Any) -> tuple[str, str, bool]:
    assert error.message
    return error.error, error.code, error.retryable


def test_records_have_their_own_keys_and_contexts(call: Any, keys: dict[str, str]) -> None:
    names = [keys["decrypt"], keys["wrap"]] * 17  # two bundles
    rows = [{"key": key, "context": {"row": str(n)}} for n, key in enumerate(names)]
    sealed = each(call, "Encrypt", [{**row, "plaintext": b"x" * n} for n, row in enumerate(rows)])
    stored = [{"ciphertext": one.ciphertext, "context": rows[n]["context"]} for n, one in enumerate(sealed)]
    opened = each(call, "Decrypt", stored)
    assert [(one.plaintext, one.key) for one in opened] == [(b"x" * n, key) for n, key in enumerate(names)]
    assert opened[-2:] == [call("Decrypt", **item) for item in stored[-2:]]

    moves = [{**stored[1], "key": keys["decrypt"]}, {**stored[2], "new_context": CONTEXT}]
    rekeyed, relabelled = each(call, "Reencrypt", moves)
    assert call("Decrypt", **{**moves[0], "ciphertext": rekeyed.ciphertext}).plaintext == b"x"
    assert call("Decrypt", ciphertext=relabelled.ciphertext, context=CONTEXT) == opened[2]
    shown, hidden = each(call, "GenerateDataKey", [rows[0], {**rows[1], "without_plaintext": True}])
    assert call("Decrypt", **rows[0], ciphertext=shown.ciphertext).plaintext == shown.plaintext
    assert len(call("Decrypt", **rows[1], ciphertext=hidden.ciphertext).plaintext) == 32
    assert not hidden.plaintext
    deriver = {"key": keys["derive"], "version": 1}
    inputs = [{**rows[n // 2], **deriver, "input": b"%d" % (n % 2)} for n in range(3)]
    assert each(call, "Derive", inputs) == [call("Derive", **item) for item in inputs]


def test_bad_records_fail_as_they_would_alone(call: Any, api: Api, keys: dict[str, str]) -> None:
    wrap, derive = {"key": keys["wrap"]}, {"key": keys["derive"], "input": b"a", "version": 1}
    sealed = {"ciphertext": call("Encrypt", **wrap, plaintext=b"text").ciphertext}
    for method, good, bad, error in [
        ("Encrypt", wrap, {"key": "absent"}, "not_found"),
        ("Encrypt", wrap, {"key": ""}, "invalid"),
        ("Decrypt", sealed, {"ciphertext": sealed["ciphertext"][:-1]}, "bad_ciphertext"),
        ("Decrypt", sealed, {"context": CONTEXT}, "bad_ciphertext"),
        ("Decrypt", {**sealed, **wrap}, {"key": keys["decrypt"]}, "bad_ciphertext"),
        ("Reencrypt", sealed, {"key": keys["sign"]}, "wrong_purpose"),
        ("Reencrypt", {**sealed, "from_key": keys["wrap"]}, {"from_key": keys["decrypt"]}, "bad_ciphertext"),
        ("GenerateDataKey", wrap, {"context": {"": "a"}}, "invalid"),
        ("Derive", derive, {"version": 2}, "not_found"),
        ("Derive", derive, {"version": 0}, "invalid"),
        ("Derive", derive, {"newest": True}, "invalid"),
    ]:
        first, failed, last = each(call, method, [good, good | bad, good])
        assert first.version == last.version == 1
        assert facts(failed) == alone(api, method, good | bad) and failed.error == error, (method, bad)
    asking, plain = each(call, "Derive", [{**derive, "approval": a} for a in ({"reason": "a"}, {})])
    assert asking.error == "invalid" and "use the single call" in asking.message and plain.secret


def test_page_has_at_most_1024_records(call: Any, keys: dict[str, str]) -> None:
    assert each(call, "Decrypt", []) == []
    assert each(call, "Encrypt", [{}] * 1023 + [{"key": keys["decrypt"]}])[-1].ciphertext
    for method in ("Encrypt", "Decrypt", "Reencrypt", "GenerateDataKey", "Derive"):
        with pytest.raises((grpc.RpcError, AssertionError), match="at most 1024 items, got 1025") as caught:
            call(f"{method}Each", items=[{}] * 1025)
        assert caught.match("OUT_OF_RANGE|too_large")
    # The reply must fit into the 4 MiB that gRPC's clients accept.
    with pytest.raises((grpc.RpcError, AssertionError), match="encrypts at most 2097152 bytes"):
        call("EncryptEach", items=[{"key": keys["decrypt"], "plaintext": bytes(2049)}] * 1024)
    half = {"ciphertext": call("Encrypt", key=keys["decrypt"], plaintext=bytes(2**20 + 1024)).ciphertext}
    with pytest.raises((grpc.RpcError, AssertionError), match="encrypts at most 2097152 bytes"):
        call("ReencryptEach", items=[half, half])


def test_records_are_granted_one_by_one(launch: Launcher, cluster: Cluster, keys: dict[str, str]) -> None:
    tokens = write_secret(launch.path / "tokens", "crm crm-token-0123456789\nweb web-token-0123456789")
    api, key = Api(launch, "--token-file", tokens), cluster.create_key("wrap")
    granted = {"key": key, "claims": {"user": "ada"}}
    items = [granted, {**granted, "claims": {"user": "bob"}}, {"key": key}, {"key": keys["wrap"]}]
    items = [{**item, "ciphertext": cluster.client("encrypt", "--key", item["key"])} for item in items]
    cluster.grant(key, "--claim", "api.token=crm", "--claim", "caller.user=ada")
    request = api.messages.DecryptEachRequest(items=items)
    body = json_format.MessageToJson(request).encode()
    with fails(StatusCode.UNAUTHENTICATED, "token"):
        api.grpc("DecryptEach", items=items)
    assert api.post("decrypt-each", body)[0] == 401
    for name, refused in (("crm", [1, 2]), ("web", [0, 1, 2])):
        bearer = f"Bearer {name}-token-0123456789"
        header, (stub, response) = f"Authorization: {bearer}", api.method("DecryptEach")
        expected = {at: alone(api, "Decrypt", items[at], header) for at in refused}
        assert {error for error, *_ in expected.values()} == {"denied"}
        for answer in (
            stub(request, metadata=[("authorization", bearer)], timeout=PATIENCE),
            json_format.Parse(api.post("decrypt-each", body, header)[1], response()),
        ):
            results = enumerate(answer.results)
            assert {at: facts(one.error) for at, one in results if not one.HasField("response")} == expected


def test_used_up_limit_fails_only_its_records(api: Api, cluster: Cluster, keys: dict[str, str]) -> None:
    key = cluster.create_key("derive")
    cluster.grant(key, "--per-day=2")
    items = [
        {"key": k, "input": b"a", "version": 1, "context": {"row": str(n)}}
        for n in range(8)
        for k in (key, keys["derive"])
    ]
    results = api.grpc("DeriveEach", items=items).results
    assert all(one.response.secret for one in results[1::2])
    errors = [one.error for one in results[::2] if not one.response.secret]
    # Each node counts for itself, and a day can end meanwhile: at most 6 items pass.
    assert 2 <= len(errors) <= 6
    assert all(error.error == "throttled" and 0 < error.retry_after_seconds <= 86_400 for error in errors)


def test_records_need_only_a_quorum(api: Api, cluster: Cluster, keys: dict[str, str]) -> None:
    rows = [{"key": keys[p], "context": {"row": str(n)}} for n, p in enumerate(["decrypt", "wrap"] * 2)]
    made = each(api.grpc, "GenerateDataKey", rows)
    stored = [{**row, "ciphertext": one.ciphertext} for row, one in zip(rows, made, strict=True)]
    # Any two nodes can have been asked, so one of these was.
    for index in (1, 2):
        with cluster.nodes_stopped(index):
            opened = each(api.grpc, "Decrypt", stored)
            assert [one.plaintext for one in opened] == [one.plaintext for one in made]
    with cluster.quorum_lost():
        offline, failed = each(api.grpc, "Encrypt", rows[:2])
        assert offline.ciphertext and facts(failed) == ("unavailable", "no_quorum", True)
    eventually(lambda: api.grpc("Decrypt", **stored[1]))


def test_largest_plaintext_can_be_decrypted(api: Api, keys: dict[str, str]) -> None:
    ciphertext = api.grpc("Encrypt", key=keys["decrypt"], plaintext=bytes(2 * MIB)).ciphertext
    assert api.json("Decrypt", ciphertext=ciphertext).plaintext == bytes(2 * MIB)
    with fails(StatusCode.OUT_OF_RANGE, "use a stream"):
        api.grpc("Encrypt", key=keys["decrypt"], plaintext=bytes(2 * MIB + 1))


def test_mistakes_are_named(api: Api, keys: dict[str, str]) -> None:
    for path, request, status, error in [
        ("encrypt", {"key": "absent", "plaintext": ""}, 404, "not_found"),
        ("encrypt", {"key": "../\n", "plaintext": ""}, 400, "invalid"),
        ("encrypt", {"key": keys["sign"], "plaintext": ""}, 400, "wrong_purpose"),
        ("encrypt", {"key": "k" * 4 * MIB}, 413, "too_large"),
        ("sign-batch", {"key": keys["sign"], "messages": [""] * 1025}, 413, "too_large"),
        ("decrypt", {"ciphertext": "AAAA"}, 400, "bad_ciphertext"),
        ("decrypt-stream", {}, 400, "bad_ciphertext"),
        ("verify", {"key": keys["sign"], "message": "", "signature": "A" * 86}, 400, "bad_signature"),
        ("nothing", {}, 404, "not_found"),
    ]:
        code, body = api.post(path, json.dumps(request).encode())
        assert (code, json.loads(body)["error"]) == (status, error), body


def test_grpc_errors_have_a_code(api: Api) -> None:
    with pytest.raises(grpc.RpcError) as error:
        api.stub.Encrypt(api.messages.EncryptRequest(key="mistyped"), timeout=PATIENCE)
    facts = dict(error.value.trailing_metadata())
    assert (facts["quorate-error-code"], facts["quorate-retryable"]) == ("unknown_key", "false")


@pytest.mark.parametrize(("size", "piece"), [(0, 1), (1000, 7), (20 * MIB + 1, MIB)])
def test_streams_of_both_protocols_agree(api: Api, keys: dict[str, str], size: int, piece: int) -> None:
    key = keys["decrypt"]
    data = os.urandom(size)
    headers = (f"Quorate-Key: {key}", f"Quorate-Context: {json.dumps(CONTEXT)}")
    ciphertext = api.stream("EncryptStream", data, piece, key=key, context=CONTEXT)
    assert api.post("decrypt-stream", ciphertext, *headers) == (200, data)
    _, ciphertext = api.post("encrypt-stream", data, *headers)
    assert api.stream("DecryptStream", ciphertext, piece, key=key, context=CONTEXT) == data


def test_truncated_stream_never_looks_complete(api: Api, keys: dict[str, str]) -> None:
    truncated = api.stream("EncryptStream", bytes(3 * MIB), key=keys["decrypt"])[:-1]
    with fails(StatusCode.INVALID_ARGUMENT, "truncated"):
        api.stream("DecryptStream", truncated)
    with pytest.raises(RuntimeError, match="curl: "):
        api.post("decrypt-stream", truncated)


def test_old_results_outlast_rotation_and_refresh(api: Api, cluster: Cluster) -> None:
    key = cluster.create_key()
    signer = cluster.create_key("sign")
    old = api.grpc("Encrypt", key=key, plaintext=b"old").ciphertext
    signature = api.grpc("Sign", key=signer).signature
    deriver, wrapper = cluster.create_key("derive"), cluster.create_key("wrap")
    with fails(StatusCode.INVALID_ARGUMENT, "give either version"):
        api.grpc("Derive", key=deriver, input=b"alice")
    derived = api.grpc("Derive", key=deriver, input=b"alice", newest=True)
    wrapped = api.grpc("Wrap", key=wrapper, plaintext=b"old")
    cluster.refresh(key)
    for name in (key, signer, deriver, wrapper):
        cluster.rotate(name)
    eventually(lambda: api.grpc("Encrypt", key=key).version == api.grpc("GetKey", key=signer).version == 2)
    eventually(lambda: api.grpc("Wrap", key=wrapper).version == api.grpc("GetKey", key=deriver).version == 2)
    assert api.grpc("Decrypt", ciphertext=old).plaintext == b"old"
    assert api.grpc("Derive", key=deriver, input=b"alice", version=derived.version) == derived
    assert api.grpc("Derive", key=deriver, input=b"alice", newest=True).secret != derived.secret
    unwrapped = api.grpc("Unwrap", key=wrapper, wrapped=wrapped.wrapped, version=wrapped.version)
    assert unwrapped.plaintext == b"old"
    moved = api.grpc("Reencrypt", ciphertext=old).ciphertext
    cluster.operator("key", "disable", key, "--version=1")
    assert api.grpc("Decrypt", ciphertext=moved).plaintext == b"old"
    assert api.grpc("Verify", key=signer, signature=signature).version == 1
    with fails(StatusCode.INVALID_ARGUMENT, "version 2"):
        api.grpc("Verify", key=signer, signature=signature, version=2)


def test_operators_decisions_reach_the_caller(api: Api, cluster: Cluster) -> None:
    key = cluster.create_key()
    ciphertext = api.grpc("Encrypt", key=key).ciphertext
    with cluster.grant_withdrawn(key), fails(StatusCode.PERMISSION_DENIED, "not granted"):
        api.grpc("Decrypt", ciphertext=ciphertext)
    cluster.operator("key", "disable", key)
    request = json.dumps({"key": key, "plaintext": ""}).encode()
    eventually(lambda: b'"disabled"' in api.post("encrypt", request)[1])


def test_health_follows_the_quorum(api: Api, keys: dict[str, str], cluster: Cluster) -> None:
    eventually(api.is_serving)
    api.grpc("GetKey", key=keys["decrypt"])
    with cluster.quorum_lost():
        eventually(lambda: not api.is_serving())
        ciphertext = api.grpc("Encrypt", key=keys["decrypt"], plaintext=b"meanwhile").ciphertext
        with fails(StatusCode.UNAVAILABLE, "no quorum"):
            api.grpc("Decrypt", ciphertext=ciphertext)
    eventually(api.is_serving)
    assert eventually(lambda: api.grpc("Decrypt", ciphertext=ciphertext)).plaintext == b"meanwhile"


def test_restart_under_load(launch: Launcher, keys: dict[str, str]) -> None:
    api = Api(launch)

    def round_trip() -> None:
        secret = os.urandom(16)
        ciphertext = api.grpc("Encrypt", key=keys["decrypt"], plaintext=secret).ciphertext
        assert api.grpc("Decrypt", ciphertext=ciphertext).plaintext == secret

    restart_under_load(api.server, round_trip)


def test_sigterm_lets_a_call_finish(launch: Launcher, keys: dict[str, str], cluster: Cluster) -> None:
    api = Api(launch)
    draining = threading.Event()

    def requests() -> Iterator[Any]:
        yield api.messages.StreamRequest(key=keys["decrypt"], data=b"before ")
        draining.wait(PATIENCE)
        yield api.messages.StreamRequest(data=b"after")

    responses = api.stub.EncryptStream(requests())
    responses.initial_metadata()
    api.server.process.terminate()
    eventually(lambda: "draining" in api.server.log())
    draining.set()
    assert cluster.client("decrypt", stdin=b"".join(piece.data for piece in responses)) == b"before after"


def test_sigterm_ends_streams_of_health_and_reflection(launch: Launcher) -> None:
    api = Api(launch)
    eventually(api.is_serving)
    finished = threading.Event()

    def questions() -> Iterator[Any]:
        yield reflection_pb2.ServerReflectionRequest(list_services="")
        finished.wait(PATIENCE)

    statuses = health_pb2_grpc.HealthStub(api.channel).Watch(health_pb2.HealthCheckRequest())
    answers = reflection_pb2_grpc.ServerReflectionStub(api.channel).ServerReflectionInfo(questions())
    assert next(statuses).status == health_pb2.HealthCheckResponse.SERVING and next(answers)
    assert api.server.stop() == 0
    assert next(statuses).status == health_pb2.HealthCheckResponse.NOT_SERVING
    for stream in (statuses, answers):
        with fails(StatusCode.UNAVAILABLE, "the gateway is stopping"):
            list(stream)
    finished.set()


def test_used_up_limit_states_its_end(api: Api, cluster: Cluster) -> None:
    key = cluster.create_key("derive")
    cluster.grant(key, "--per-day=1")
    request = ("-si", f"{api.url}/v1/derive", "-d", json.dumps({"key": key, "input": "YQ==", "version": 1}))
    eventually(lambda: b"\r\nretry-after: " in run(program("curl"), *request).stdout)

    def states_pause() -> bool:
        try:
            api.stub.Derive(api.messages.DeriveRequest(key=key, input=b"a", version=1), timeout=PATIENCE)
        except grpc.RpcError as error:
            return 0 < int(dict(error.trailing_metadata()).get("quorate-retry-after", 0)) <= 24 * 3600
        return False

    eventually(states_pause)


def test_tokens_are_required_and_replaceable(launch: Launcher) -> None:
    old = "old-token-0123456789"
    new = "new-token-0123456789"
    tokens = write_secret(launch.path / "tokens", old)
    api = Api(launch, "--token-file", tokens)
    for method in ("ListKeys", "ListSigningKeys"):
        with fails(StatusCode.UNAUTHENTICATED, "token"):
            api.grpc(method)
    api.stub.ListKeys(api.messages.ListKeysRequest(), metadata=[("authorization", f"Bearer {old}")])
    write_secret(tokens, f"# from Notepad\r\n{new}\r\n".encode("utf-16"))
    eventually(lambda: api.post("list-keys", b"", f"Authorization: Bearer {new}")[0] == 200)
    assert api.post("list-keys", b"", f"Authorization: Bearer {old}")[0] == 401


def test_grants_tell_named_tokens_apart(launch: Launcher, cluster: Cluster) -> None:
    tokens = write_secret(
        launch.path / "tokens", "crm crm-token-0123456789 # sales\nunnamed-token-0123456789"
    )
    api, key = Api(launch, "--token-file", tokens), cluster.create_key("wrap")
    cluster.grant(key, "--claim", "api.token=crm")
    for name, status in (("crm", 200), ("unnamed", 403)):
        header = f"Authorization: Bearer {name}-token-0123456789"
        assert api.post("encrypt", json.dumps({"key": key, "plaintext": ""}).encode(), header)[0] == status
    assert {request["claims"]["api.token"] for request in cluster.requests(key)} == {"crm", "default"}


def test_options_outside_the_body_are_refused(api: Api, keys: dict[str, str]) -> None:
    body = json.dumps({"key": keys["wrap"]}).encode()
    for path, headers, name in (
        ("encrypt", ['Quorate-Context: {"a": "b"}'], b"Quorate-Context"),
        ("encrypt", ['Quorate-Claims: {"a": "b"}'], b"Quorate-Claims"),
        ("encrypt", ["Content-Encoding: gzip"], b"Content-Encoding"),
        ("encrypt?version=1", [], b"query"),
        ("encrypt-stream", [f"Quorate-Key: {keys['wrap']}", "Quorate-Key: other"], b"Quorate-Key"),
    ):
        status, answer = api.post(path, body, *headers)
        assert status == 400 and name in answer


def test_web_pages_are_refused(api: Api) -> None:
    assert api.post("list-keys", b"", "Origin: null")[0] == 403


def test_reflection_describes_the_service(api: Api) -> None:
    file = ProtoReflectionDescriptorDatabase(api.channel).FindFileContainingSymbol(
        "quorate.gateway.v1.Gateway"
    )
    assert "DecryptStream" in [method.name for method in file.service[0].method]


def test_python_example_is_logged_with_its_user(launch: Launcher, cluster: Cluster, stubs: Path) -> None:
    key = cluster.create_key()
    path = launch.path / "api.sock"
    launch.gateway("api", "--socket", path, endpoint=path)
    example = (sys.executable, EXAMPLES / "round_trip.py", f"unix:{path}", key, "hello")
    assert run(*example, env={"PYTHONPATH": str(stubs)}).stdout == b"hello\n"
    assert cluster.requests(key)[0]["claims"] == {"gateway": "api", "unix.uid": str(os.getuid())}


@pytest.mark.parametrize("command", ["bash round_trip.sh", "java RoundTrip.java", "python round_trip.py"])
def test_examples_use_no_proxy(api: Api, keys: dict[str, str], stubs: Path, command: str) -> None:
    name, script = command.split()
    start, target = (
        (sys.executable, api.url[len("http://") :]) if name == "python" else (program(name), api.url)
    )
    # This proxy refuses connections, so an example that asks it fails.
    with socket.socket() as proxy:
        proxy.bind(("127.0.0.1", 0))
        port = proxy.getsockname()[1]
        env = {
            "http_proxy": f"http://127.0.0.1:{port}",
            "no_proxy": "",
            "NO_PROXY": "",
            "PYTHONPATH": str(stubs),
        }
        env["JAVA_TOOL_OPTIONS"] = f"-Dhttp.proxyHost=127.0.0.1 -Dhttp.proxyPort={port} -Dhttp.nonProxyHosts="
        assert (
            run(start, script, target, keys["decrypt"], "hello", cwd=EXAMPLES, env=env).stdout == b"hello\n"
        )


def test_forgotten_input_derives_no_secret(api: Api, keys: dict[str, str]) -> None:
    with fails(StatusCode.INVALID_ARGUMENT, "input is missing"):
        api.grpc("Derive", key=keys["derive"])


def test_options_keep_the_earlier_answers(launch: Launcher, cluster: Cluster) -> None:
    key = cluster.create_key("sign")
    signature = cluster.client("sign", "--key", key, "--format=raw", stdin=b"a")
    cluster.operator("key", "disable", key)
    api = Api(launch, "--allow-retired")
    assert api.grpc("Verify", key=key, message=b"a", signature=signature).version == 1
    with fails(StatusCode.FAILED_PRECONDITION, "disabled"):
        api.grpc("SignMessage", key=key)
    transit = start_gateway(launch, "--allow-retired", "--orders-accepted", "--orders-dir", launch.path / "o")
    for message, is_valid in ((b"a", True), (b"b", False)):
        answer = transit.write(f"verify/{key}", input=b64(message), signature=f"vault:v1:{b64(signature)}")
        assert answer == {"valid": is_valid}
    asked = transit.request("POST", "keys/accepted")
    assert asked.status_code == 202 and "nothing has changed" in asked.json()["warnings"][0]
