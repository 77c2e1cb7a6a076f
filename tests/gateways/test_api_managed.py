"""Keys under a mandate, approvals and callers' own claims at the door `api`, in both protocols."""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import Any

import grpc
import pytest
import requests
from google.protobuf import json_format

import make_openapi
import test_api
from harness import BIN, PATIENCE, Cluster, Launcher, eventually, run, write_secret
from test_api import Api

DAY = 24 * 60 * 60

stubs = test_api.stubs


class Refusal(Exception):
    def __init__(self, error: str, message: str, state: str = "", id: str = "") -> None:
        super().__init__(error, message, state)
        self.error, self.message, self.state, self.id = error, message, state, id


@dataclass
class Caller:
    """Calls a gateway with a named token. Results and refusals look alike in both protocols."""

    api: Api
    name: str = "ops"
    protocol: str = "grpc"

    @property
    def headers(self) -> dict[str, str]:
        return {"authorization": f"Bearer {self.name}-token-0123456789"}

    def __call__(self, method: str, **fields: Any) -> Any:
        request = getattr(self.api.messages, f"{method}Request")(**fields)
        stub, answer = self.api.method(method)
        if self.protocol == "json":
            body = self.post(make_openapi.path(method), test_api.to_json(request))
            return json_format.Parse(body, answer())
        with self._translated():
            return stub(request, metadata=self.headers.items(), timeout=PATIENCE)

    def stream(self, method: str, data: bytes, **fields: Any) -> bytes:
        if self.protocol == "json":
            headers = {f"Quorate-{name}": json.dumps(value).strip('"') for name, value in fields.items()}
            return self.post(make_openapi.path(method), data, headers)
        request = self.api.messages.StreamRequest(data=data, **fields)
        with self._translated():
            pieces = self.api.method(method)[0](iter([request]), metadata=self.headers.items())
            return b"".join(piece.data for piece in pieces)

    def post(self, path: str, body: bytes, headers: dict[str, str] | None = None) -> bytes:
        headers = self.headers | (headers or {})
        response = requests.post(self.api.url + path, body, headers=headers, timeout=PATIENCE)
        if not response.ok:
            error = response.json()
            raise Refusal(error["error"], error["message"], **error.get("approval", {}))
        return response.content

    def asked(self, reason: str) -> Any:
        """Waits until this caller has a request with this reason, and returns it."""
        return eventually(lambda: next(a for a in self("ListApprovals").approvals if a.reason == reason))

    @contextmanager
    def _translated(self) -> Iterator[None]:
        try:
            yield
        except grpc.RpcError as error:
            facts = dict(error.trailing_metadata())
            approval = (facts.get(f"quorate-approval-{name}", "") for name in ("state", "id"))
            raise Refusal(facts["quorate-error"], error.details(), *approval) from None


def refusal(call: Any, *arguments: Any, **fields: Any) -> Refusal:
    with pytest.raises(Refusal) as caught:
        call(*arguments, **fields)
    return caught.value


def start(launch: Launcher, *flags: str) -> Api:
    tokens = "".join(f"{name} {name}-token-0123456789\n" for name in ("ops", "app"))
    return Api(launch, "--token-file", write_secret(launch.path / "tokens", tokens), *flags)


def guarded_key(cluster: Cluster, purpose: str) -> str:
    key = cluster.create_key(purpose)
    cluster.operator("key", "require-approval", key, "--approver=operator-1")
    return key


def approve(cluster: Cluster, id: str) -> str:
    """Returns what the approver has read."""
    result = run(BIN / "quorate", "--home", cluster.path / "operator-1", "order", "approve", id, "--yes")
    return (result.stdout + result.stderr).decode()


@pytest.fixture(scope="module")
def prefix(cluster: Cluster) -> str:
    return cluster.give_mandate() + "api/"


@pytest.fixture(scope="module")
def api(module_launch: Launcher, stubs: Path, prefix: str) -> Api:
    return start(module_launch, "--key-prefix", prefix, "--key-manager=api.token=ops")


@pytest.fixture(scope="module")
def plain(module_launch: Launcher, stubs: Path) -> Api:
    """A second gateway of the same client, without the settings for keys."""
    return start(module_launch)


@pytest.fixture(params=["grpc", "json"])
def call(api: Api, request: pytest.FixtureRequest) -> Caller:
    return Caller(api, protocol=request.param)


@pytest.fixture(scope="module")
def signer(cluster: Cluster) -> str:
    return guarded_key(cluster, "sign")


def test_key_lives_from_creation_to_deletion(call: Caller, prefix: str) -> None:
    key = prefix + call.protocol
    created = call("CreateKey", key=key, purpose="decrypt", description="Zürich", tags={"a": "1", "b": "2"})
    assert created == call("DescribeKey", key=key)
    assert (created.version, created.state, created.description) == (1, "active", "Zürich")
    assert refusal(call, "CreateKey", key=key, purpose="sign").error == "exists"
    ciphertext = call("Encrypt", key=key, plaintext=b"old").ciphertext

    assert [call("RotateKey", key=key, from_version=1).version for _ in range(2)] == [2, 2]
    assert call("Encrypt", key=key).version == 2
    call("UpdateKey", key=key, tags={"c": "3"}, remove_tags=["a"])
    described = call("DescribeKey", key=key)
    assert (described.description, described.tags) == ("Zürich", {"b": "2", "c": "3"})

    def state() -> str:
        (listed,) = (listed for listed in call("ListManagedKeys").keys if listed.name == key)
        assert listed.state == call("DescribeKey", key=key).state and listed.version == 2
        if listed.state != "active":
            assert refusal(call, "Encrypt", key=key).error == "disabled"
            assert refusal(call, "Decrypt", ciphertext=ciphertext).error == "disabled"
        return listed.state

    call("DisableKey", key=key)
    assert state() == "disabled"
    call("EnableKey", key=key)
    end = call("ScheduleKeyDeletion", key=key, after_seconds=7 * DAY).deletion_time
    assert abs(datetime.fromisoformat(end).timestamp() - time.time() - 7 * DAY) < PATIENCE
    assert call("ScheduleKeyDeletion", key=key).deletion_time == end and state() == "pending-deletion"
    assert refusal(call, "EnableKey", key=key).error == "disabled"
    call("CancelKeyDeletion", key=key)
    assert state() == "active" and call("Decrypt", ciphertext=ciphertext).plaintext == b"old"


def test_only_named_managers_manage_keys(api: Api, plain: Api, prefix: str) -> None:
    outside = prefix.removesuffix("api/") + "other"
    for method in api.messages.DESCRIPTOR.services_by_name["Keys"].methods_by_name:
        fields = {} if method == "ListManagedKeys" else {"key": f"{prefix}any"}
        for caller in (Caller(api, "app"), Caller(plain)):
            refused = refusal(caller, method, **fields)
            assert refused.error == "denied" and "--key-manager" in refused.message
        if fields:
            assert f"under {prefix}" in refusal(Caller(api), method, key=outside).message


@pytest.mark.parametrize(
    "flags",
    [
        "--key-prefix=a/",
        "--key-manager=gateway=api",
        "--key-prefix=a --key-manager=gateway=api",
        "--key-prefix=a/ --key-manager=caller.user=ada",
    ],
)
def test_unclear_managers_stop_the_start(cluster: Cluster, flags: str) -> None:
    command = (BIN / "quorate-gateway", "api", "--home", cluster.home, "--listen=127.0.0.1:0")
    result = run(*command, *flags.split(), check=False)
    assert result.returncode == 78 and b"--key-" in result.stderr


def test_refused_creation_leaves_no_key(api: Api, prefix: str) -> None:
    call, key = Caller(api), f"{prefix}refused"
    for fields, text in [
        ({"purpose": ""}, "choose `wrap`"),
        ({"purpose": "encrypt"}, "purpose must be"),
        ({"purpose": "wrap", "algorithm": "ed25519"}, "only for the purpose sign"),
        ({"algorithm": "rsa-2048"}, "no RSA key"),
        ({"allow_digests": True}, "ECDSA"),
        ({"description": "a\nb"}, "control characters"),
        ({"tags": {"a": ""}}, "a tag's value"),
        ({"tags": {str(n): "a" for n in range(33)}}, "32 tags"),
        ({"tags": {"quorate:canaries": "required"}}, "reserved"),
    ]:
        assert text in refusal(call, "CreateKey", key=key, **{"purpose": "sign", **fields}).message
    assert refusal(call, "DescribeKey", key=key).error == "not_found"


def test_mandate_and_operators_bound_a_manager(api: Api, cluster: Cluster, prefix: str) -> None:
    call, key = Caller(api), f"{prefix}bounded"
    tags = {str(n): "a" for n in range(32)}
    call("CreateKey", key=key, purpose="sign", algorithm="ecdsa-p256", allow_digests=True, tags=tags)
    assert b"sign-digest" in cluster.operator("key", "show", key)
    assert "32 tags" in refusal(call, "UpdateKey", key=key, tags={"more": "a"}, description="a").message
    assert refusal(call, "ScheduleKeyDeletion", key=key, after_seconds=7).error == "denied"
    cluster.operator("key", "disable", key)
    assert refusal(call, "EnableKey", key=key).error == "denied"
    described = call("DescribeKey", key=key)
    assert (described.algorithm, described.state, described.description) == ("ecdsa-p256", "disabled", "")
    assert refusal(call, "DisableKey", key=cluster.create_key(name=f"{prefix}theirs")).error == "not_found"
    later = [listed.name for listed in call("ListManagedKeys", after=key).keys]
    assert f"{prefix}theirs" in later and all(name > key and name.startswith(prefix) for name in later)
    lines = api.server.log().splitlines()
    assert any("enable_key" in line and key in line and "api.token=ops" in line for line in lines)


def test_own_claims_reach_grants_and_logs(call: Caller, cluster: Cluster) -> None:
    key, claims = cluster.create_key("wrap"), {"user": "Zoë"}
    cluster.grant(key, "--claim=caller.user=Zoë")
    ciphertext = call("Encrypt", key=key, plaintext=b"a", claims=claims).ciphertext
    assert call.stream("DecryptStream", ciphertext, claims=claims) == b"a"
    for others in ({}, {"user": "Eve"}):
        assert refusal(call, "Decrypt", ciphertext=ciphertext, claims=others).error == "denied"
    logged = [request["claims"] for request in cluster.requests(key)]
    stated = {"gateway": "api", "api.token": "ops", "caller.user": "Zoë"}
    assert stated | {"wrap.direction": "encrypt"} in logged
    assert stated | {"wrap.direction": "decrypt"} in logged


def test_every_use_carries_claims_and_approval(api: Api, cluster: Cluster) -> None:
    call = Caller(api)
    keys = {purpose: cluster.create_key(purpose) for purpose in ("wrap", "sign", "derive")}
    wrap, sign, derive = ({"key": key} for key in keys.values())
    ciphertext = call("Encrypt", **wrap).ciphertext
    uses = {
        **dict.fromkeys(("Encrypt", "GenerateDataKey", "Wrap"), wrap),
        "Decrypt": {"ciphertext": ciphertext},
        "Reencrypt": {"ciphertext": ciphertext},
        **dict.fromkeys(("Sign", "SignMessage"), sign),
        "EncryptBatch": wrap | {"plaintexts": [b"a"]},
        "DecryptBatch": {"ciphertexts": [ciphertext]},
        "Unwrap": wrap | {"wrapped": call("Wrap", **wrap).wrapped, "version": 1},
        "SignBatch": sign | {"messages": [b"a"]},
        "Derive": derive | {"input": b"a", "version": 1},
        "DeriveBatch": derive | {"inputs": [b"a"], "version": 1},
    }
    for key in keys.values():
        cluster.grant(key, "--claim=caller.user=ada")
    # Without a rule, the call asks nobody and does not wait.
    terms = {"claims": {"user": "ada"}, "approval": {"reason": "a", "wait_seconds": 3600}}
    for method, fields in uses.items():
        call(method, **fields, **terms)
        assert "3600 seconds" in refusal(call, method, **fields, approval={"life_seconds": 3601}).message
    call.stream("EncryptStream", b"a", **wrap, **terms)


def test_own_claims_pose_as_no_others(api: Api, cluster: Cluster) -> None:
    call, key = Caller(api, "app"), cluster.create_key("wrap")
    names = ("gateway", "api.token", "tls.name", "unix.uid", "transit.role", "aws.credential")
    claims = dict.fromkeys((*names, "quorate.approval", "quorate.approved-by"), "ops")
    call("Encrypt", key=key, claims=claims)
    logged = {"gateway": "api", "api.token": "app"} | {f"caller.{name}": "ops" for name in claims}
    assert cluster.requests(key)[0]["claims"] == logged | {"wrap.direction": "encrypt"}
    cluster.grant(key, "--claim=api.token=ops")
    assert refusal(call, "Encrypt", key=key, claims=claims).error == "denied"
    for bad in (claims | {"ninth": ""}, {"": "a"}, {"a=b": "c"}, {"a" * 58: ""}, {"a": "b" * 257}):
        assert refusal(call, "Encrypt", key=key, claims=bad).error == "invalid"


def test_approval_is_asked_seen_and_spent(call: Caller, plain: Api, cluster: Cluster, signer: str) -> None:
    use = {"key": signer, "message": call.protocol.encode()}
    required = refusal(call, "Sign", **use)
    assert (required.error, required.state, required.id) == ("denied", "required", "")
    asked, again = (refusal(call, "Sign", **use, approval={"reason": "release"}) for _ in range(2))
    assert (asked.state, again.id) == ("pending", asked.id)
    seen = call("GetApproval", id=asked.id)
    assert (seen.state, seen.key, seen.operation, seen.reason) == ("pending", signer, "sign", "release")
    assert (seen.approvers, seen.approved_by, seen.needed) == (["operator-1"], [], 1)
    assert seen.digests == [hashlib.sha256(use["message"]).hexdigest()]
    spend = {"approval": {"id": asked.id}}
    assert refusal(call, "Sign", **use, **spend).state == "pending"

    assert "[api.token=ops, gateway=api] release" in approve(cluster, asked.id)
    seen = call("GetApproval", id=asked.id)
    assert (seen.state, seen.approved_by) == ("approved", ["operator-1"])
    before = call("ListApprovals")
    assert refusal(call, "Sign", key=signer, message=b"other", **spend).state == "different"
    assert call("ListApprovals") == before
    # Any replica continues the request.
    call("Verify", **use, signature=replace(call, api=plain)("Sign", **use, **spend).signature)
    assert refusal(call, "Sign", **use, **spend).state == call("CancelApproval", id=asked.id).state == "spent"


def test_approval_belongs_to_its_caller(api: Api, cluster: Cluster, signer: str) -> None:
    owner, other = Caller(api), Caller(api, "app")
    use = {"key": signer, "message": b"mine"}
    id = refusal(owner, "Sign", **use, approval={"reason": "mine"}).id
    approve(cluster, id)
    for method in ("GetApproval", "CancelApproval"):
        assert refusal(other, method, id=id).error == "not_found"
    assert refusal(other, "Sign", **use, approval={"id": id}).state == "expired"
    own = refusal(other, "Sign", **use, approval={"reason": "mine"}).id
    assert [approval.id for approval in other("ListApprovals").approvals] == [own] != [id]
    assert owner("GetApproval", id=id).state == "approved"
    assert owner("CancelApproval", id=id).state == "cancelled"
    assert refusal(owner, "Sign", **use, approval={"id": id}).state == "cancelled"


def test_stream_learns_of_its_rejection(call: Caller, cluster: Cluster) -> None:
    ciphertext = call("Encrypt", key=guarded_key(cluster, "decrypt")).ciphertext
    id = refusal(call.stream, "DecryptStream", ciphertext, approval={"reason": "audit"}).id
    cluster.operator("order", "reject", id, "--reason=not today")
    assert refusal(call.stream, "DecryptStream", ciphertext, approval={"id": id}).state == "rejected"
    assert call("GetApproval", id=id).rejection == "not today"


def test_encryption_waits_for_its_approval(api: Api, cluster: Cluster) -> None:
    call, key = Caller(api), guarded_key(cluster, "wrap")
    assert "wait_seconds" in refusal(call, "Wrap", key=key, approval={"reason": "a"}).message
    with ThreadPoolExecutor() as pool:
        wrapped = pool.submit(call, "Wrap", key=key, approval={"reason": "wrap", "wait_seconds": PATIENCE})
        asked = call.asked("wrap")
        assert datetime.fromisoformat(asked.expiry_time).timestamp() <= time.time() + PATIENCE
        approve(cluster, asked.id)
        assert len(wrapped.result().wrapped) == 32


def test_sigterm_ends_a_wait_for_approvers(launch: Launcher, api: Api, signer: str) -> None:
    leaving = Caller(start(launch))
    use = {"key": signer, "approval": {"reason": "stop", "wait_seconds": PATIENCE}}
    with ThreadPoolExecutor() as pool:
        refused = pool.submit(refusal, leaving, "Sign", **use)
        id = leaving.asked("stop").id
        assert leaving.api.server.stop() == 0
        assert "is stopping" in refused.result().message
    assert Caller(api)("CancelApproval", id=id).state == "cancelled"


def test_unclear_approvals_are_refused(api: Api, signer: str) -> None:
    for approval, text in [
        ({"waitSeconds": 1}, "either"),
        ({"reason": "a", "id": "0" * 64}, "either"),
        ({"id": "abcd"}, "64 hexadecimal"),
        ({"reason": "a" * 200}, "room for"),
        ({"reason": "a\nb"}, "one line"),
        (["a"], "field `approval`: expected an object"),
    ]:
        body = json.dumps({"key": signer, "message": "", "approval": approval}).encode()
        refused = refusal(Caller(api).post, "/v1/sign", body)
        assert refused.error == "invalid" and text in refused.message
