"""Holds clients/gateway/openapi.yaml against the running door."""

from __future__ import annotations

import base64
import json
import re
from typing import Any

import pytest
import requests
import yaml
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase

import make_openapi
import test_api
import test_oaep_api
from harness import PATIENCE, Cluster, Launcher
from test_api import Api
from transit_client import b64

DOCUMENT = yaml.safe_load(make_openapi.FILE.read_text())
OPERATIONS = {path: item["post"] for path, item in DOCUMENT["paths"].items()}
TYPES = {"object": dict, "array": list, "string": str, "integer": int, "boolean": bool}

stubs = test_api.stubs


def resolve(part: dict[str, Any]) -> dict[str, Any]:
    if "$ref" not in part:
        return part
    kind, name = part["$ref"].split("/")[-2:]
    return DOCUMENT["components"][kind][name]


def validate(value: Any, schema: dict[str, Any]) -> None:
    """Is stricter than JSON Schema: a field that the file does not name fails too."""
    schema = resolve(schema)
    if value is None and schema is DOCUMENT["components"]["schemas"]["Error"]["properties"]["remedy"]:
        return
    if "allOf" in schema:
        if value is not None or not schema["nullable"]:
            validate(value, *schema["allOf"])
        return
    assert type(value) is TYPES[schema["type"]], (value, schema)
    if isinstance(value, dict):
        assert set(schema.get("required", ())) <= set(value), (value, schema)
        for name, inner in value.items():
            known = schema.get("properties", {}).get(name) or schema.get("additionalProperties")
            assert known, f"the file lacks the field {name}"
            if known is not True:
                validate(inner, known)
    elif isinstance(value, list):
        for item in value:
            validate(item, schema["items"])
    elif schema.get("format") == "byte":
        base64.b64decode(value, validate=True)
    elif schema["type"] == "integer":
        assert schema["minimum"] <= value <= schema["maximum"]


def validate_answer(path: str, response: requests.Response) -> None:
    answers = OPERATIONS[path]["responses"]
    content = resolve(answers.get(str(response.status_code), answers["default"]))["content"]
    schema = content[response.headers["Content-Type"]]["schema"]
    if schema.get("format") != "binary":
        validate(response.json(), schema)
    if not response.ok:
        group = rf"\b{response.json()['error']}\b[^(]*\({response.status_code}\)"
        assert re.search(group, resolve(schema)["properties"]["error"]["description"])


def example(schema: dict[str, Any]) -> Any:
    """Returns a value with every field, and with an item in every list and map."""
    schema = resolve(schema)
    if "properties" in schema:
        return {name: example(inner) for name, inner in schema["properties"].items()}
    if "additionalProperties" in schema:
        return {"name": example(schema["additionalProperties"])}
    if "items" in schema:
        return [example(schema["items"])]
    text = "AA==" if schema.get("format") == "byte" else "no base64!"
    return {"string": text, "integer": schema.get("maximum"), "boolean": True}[schema["type"]]


@pytest.fixture(scope="module")
def prefix(cluster: Cluster) -> str:
    return cluster.give_mandate()


@pytest.fixture(scope="module")
def api(module_launch: Launcher, stubs: object, prefix: str) -> Api:
    return Api(module_launch, "--key-prefix", prefix, "--key-manager=gateway=api")


def test_file_follows_the_proto_file() -> None:
    assert make_openapi.FILE.read_text() == make_openapi.text(), "run make_openapi.py"


def test_file_has_exactly_the_doors_calls(api: Api) -> None:
    # One table of the door makes its paths and its gRPC methods, which reflection lists.
    reflection = ProtoReflectionDescriptorDatabase(api.channel)
    served = {name for name in reflection.get_services() if not name.startswith("grpc.")}
    services = reflection.FindFileContainingSymbol(min(served)).service
    assert served == {f"quorate.gateway.v1.{service.name}" for service in services}
    assert set(OPERATIONS) == {make_openapi.path(m.name) for service in services for m in service.method}


def test_file_has_exactly_the_doors_fields(api: Api) -> None:
    def check(path: str, schema: dict[str, Any], outer: str | None = None) -> None:
        # The door reads every documented field before it stops at the last, and then lists its own.
        fields = schema["properties"]
        required = dict.fromkeys(schema.get("required", ()), "")
        assert all(resolve(inner)["nullable"] != (name in required) for name, inner in fields.items())
        for name in required:
            for request in ({}, {name: None}):
                assert f"field `{name}`" in requests.post(api.url + path, json=request).json()["message"]
        for values in (example(schema), dict.fromkeys(fields) | required):
            request = {**values, "?": 0}
            response = requests.post(api.url + path, json={outer: request} if outer else request)
            unknown, *known = re.findall("`(.*?)`", response.json()["message"])
            assert unknown == "?" and {name for name in known if "_" not in name} == set(fields)
        for name, inner in fields.items():
            if "$ref" in inner:
                check(path, resolve(inner), name)

    headers = {f"Quorate-{name.title()}" for name in api.messages.StreamRequest.DESCRIPTOR.fields_by_name}
    for path, operation in OPERATIONS.items():
        if content := operation["requestBody"]["content"].get("application/json"):
            check(path, resolve(content["schema"]))
            continue
        assert {parameter["name"] for parameter in operation["parameters"]} == headers - {"Quorate-Data"}
        for name in headers - {"Quorate-Data", "Quorate-Key"}:
            assert name in requests.post(api.url + path, headers={name: "["}).json()["message"]


@pytest.mark.usefixtures("curve_keys")
def test_answers_of_every_call_match_the_file(api: Api, cluster: Cluster, prefix: str) -> None:
    answered = set()

    def post(name: str, status: int = 200, **options: Any) -> requests.Response:
        path = f"/v1/{name}"
        response = requests.post(api.url + path, timeout=PATIENCE, **options)
        assert response.status_code == status, response.text
        validate_answer(path, response)
        if response.ok:
            answered.add(path)
        return response

    def call(name: str, status: int = 200, **fields: Any) -> Any:
        validate(fields, OPERATIONS[f"/v1/{name}"]["requestBody"]["content"]["application/json"]["schema"])
        return post(name, status, json=fields).json()

    data = b64(bytes(32))
    key, deriver = (
        call("create-key", key=prefix + purpose, purpose=purpose, tags={"a": "b"})["name"]
        for purpose in ("wrap", "derive")
    )
    ciphertext = call("encrypt", key=key, plaintext=data)["ciphertext"]
    for name in ("decrypt", "reencrypt"):
        call(name, ciphertext=ciphertext)
    call("encrypt-batch", key=key, plaintexts=[data])
    call("decrypt-batch", ciphertexts=[ciphertext, data])
    call("unwrap", key=key, **call("wrap", key=key, plaintext=data))
    post("decrypt-stream", data=post("encrypt-stream", data=b"a", headers={"Quorate-Key": key}).content)
    call("derive", key=deriver, input=data, version=1)
    call("derive-batch", key=deriver, inputs=[data], newest=True)
    for name, item in {
        "encrypt": {"key": key, "plaintext": data},
        "decrypt": {"ciphertext": ciphertext},
        "reencrypt": {"ciphertext": ciphertext},
        "generate-data-key": {"key": key},
        "derive": {"key": deriver, "input": data, "version": 1},
    }.items():
        done, failed = call(f"{name}-each", items=[item, item | {"key": "absent"}])["results"]
        assert done["response"] and failed["error"]
    call("sign-batch", key="p256", messages=[data])
    call("get-signing-key", key="p256")
    for kind, field in (("", "message"), ("-message", "message"), ("-digest", "digest")):
        signature = call(f"sign{kind}", key="p256", **{field: data})["signature"]
        call(f"verify{kind}", key="p256", signature=signature, **{field: data})
    test_oaep_api.shared_versions(cluster)
    oaep = {"key": test_oaep_api.KEY}
    call("get-oaep-key", **oaep)
    call("decrypt-oaep", **oaep, **call("encrypt-oaep", **oaep, plaintext=data))
    call("update-key", key=key, description="a")
    for name in ("generate-data", "get", "describe", "rotate", "disable", "enable"):
        call(f"{name}-key", key=key)
    for name in ("schedule", "cancel"):
        call(f"{name}-key-deletion", key=key)
    cluster.operator("key", "require-approval", deriver, "--approver=operator-1")
    asked = call("derive", 403, key=deriver, input=data, version=1, approval={"reason": "a"})["approval"]
    for name in ("get", "cancel"):
        call(f"{name}-approval", id=asked["id"])
    for name in ("keys", "signing-keys", "oaep-keys", "managed-keys", "approvals"):
        assert next(iter(call(f"list-{name}").values()))
    assert answered == set(OPERATIONS)

    assert call("create-key", 409, key=key, purpose="wrap")["code"] == "key_exists"
    typo = call("describe-key", 404, key=f"{prefix}absent")
    assert (typo["code"], typo["fields"], typo["retryable"]) == (
        "unknown_key",
        {"key": f"{prefix}absent"},
        False,
    )
    call("verify", 400, key="p256", message=data, signature=data)
    post("encrypt-stream", 400, headers={"Quorate-Claims": json.dumps({"a": 1})})
