"""Writes clients/gateway/openapi.yaml from gateway.proto. test_api_openapi.py holds it against the door."""

from __future__ import annotations

import re
import sys
import tempfile
from pathlib import Path
from typing import Any

import yaml
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pb2 import FileDescriptorSet

from harness import ROOT, run

FILE = ROOT / "clients/gateway/openapi.yaml"
HEADING = "# Written by tests/gateways/make_openapi.py from gateway.proto. Do not edit.\n"
INTRODUCTION = """\
The HTTP/JSON form of `quorate-gateway api`. A missing field or `null` is an empty one, but a `plaintext` \
or `message` is required. The gateway also reads names in snake_case, and URL-safe base64. Answers can gain \
fields.

`key` is a key's name or alias. `context` is a set of public pairs that nodes log, and on which grants can \
set conditions. `claims` are up to 8 pairs that the caller states about itself; nodes log each as \
`caller.NAME`. A request has at most 4 MiB, and a batch 1,024 items. Times are in the format of RFC 3339.

Descriptions name gRPC's codes and metadata. Over HTTP, the schema `Error` has the same facts."""
SCALARS = {
    Field.TYPE_STRING: {"type": "string"},
    Field.TYPE_BYTES: {"type": "string", "format": "byte"},
    Field.TYPE_BOOL: {"type": "boolean"},
    Field.TYPE_UINT32: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2**32 - 1},
}
ERRORS = """\
invalid, bad_ciphertext, bad_signature, wrong_purpose or disabled (400), unauthenticated (401), \
denied (403), not_found (404), exists (409), too_large (413), throttled (429), internal (500), \
unsupported (501), verification (502), unavailable (503)"""
# As in the gateway's build.rs.
PAYLOADS = ("plaintext", "message")
STATES = "required, pending, rejected, cancelled, spent, expired or different"
STREAM_HEADERS = {
    "Quorate-Key": "The key; optional for decryption.",
    "Quorate-Context": "The context, as a JSON object.",
    "Quorate-Claims": "The caller's claims, as a JSON object.",
    "Quorate-Approval": "ApprovalOptions, as a JSON object.",
}


def path(method: str) -> str:
    return "/v1/" + re.sub("(?<!^)(?=[A-Z])", "-", method).lower()


def reference(name: str, kind: str = "schemas") -> dict[str, str]:
    return {"$ref": f"#/components/{kind}/{name.rpartition('.')[2]}"}


def json_body(name: str) -> dict[str, Any]:
    return {"content": {"application/json": {"schema": reference(name)}}}


def error_schemas() -> dict[str, Any]:
    def text(description: str) -> dict[str, str]:
        return {"type": "string", "description": description}

    remedy = {
        "command": text("a line for a shell"),
        "argv": {"type": "array", "items": {"type": "string"}},
        "needs_input": {"type": "boolean", "description": "whether a person must decide or fill in a value"},
    }
    error = {
        "error": text(ERRORS),
        "message": text("for people"),
        "code": text("the stable code, such as unknown_key or frozen: see docs/reference/errors.md"),
        "fields": {"type": "object", "additionalProperties": True, "description": "what the error is about"},
        "retryable": {"type": "boolean", "description": "whether the same call may succeed later"},
        "remedy": {"type": "object", "nullable": True, "required": list(remedy), "properties": remedy},
        "approval": reference("MissingApproval"),
    }
    missing = {"state": text(STATES), "id": text("the request for approval; empty if there is none")}
    return {
        "Error": {"type": "object", "required": ["error", "message"], "properties": error},
        "MissingApproval": {
            "type": "object",
            "description": "Only with `denied`, if a use lacks its approval.",
            "required": list(missing),
            "properties": missing,
        },
    }


class Writer:
    def __init__(self) -> None:
        with tempfile.NamedTemporaryFile() as out:
            flags = (f"-I{ROOT}/proto/quorate/gateway/v1", "--include_source_info", f"-o{out.name}")
            run(sys.executable, "-m", "grpc_tools.protoc", *flags, "gateway.proto")
            self.proto = FileDescriptorSet.FromString(Path(out.name).read_bytes()).file[0]
        self.locations = {tuple(at.path): at for at in self.proto.source_code_info.location}
        self.messages = {message.name: at for at, message in enumerate(self.proto.message_type)}
        self.schemas: dict[str, Any] = {}

    def document(self) -> dict[str, Any]:
        services = list(enumerate(self.proto.service))
        paths = {
            path(method.name): {"post": self.operation(service.name, method, (6, s, 2, m))}
            for s, service in services
            for m, method in enumerate(service.method)
        }
        retry = {"description": "Seconds until a used-up limit is reset.", "schema": {"type": "integer"}}
        error = {"description": "A failure.", "headers": {"Retry-After": retry}, **json_body("Error")}
        return {
            "openapi": "3.0.3",
            "info": {"title": "Quorate gateway", "version": "1", "description": INTRODUCTION},
            "servers": [{"url": "http://127.0.0.1:8300"}],
            "security": [{}, {"token": []}],
            "tags": [{"name": service.name, **self.comment(6, s)} for s, service in services],
            "paths": paths,
            "components": {
                "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
                "responses": {"Error": error},
                "schemas": {**self.schemas, **error_schemas()},
            },
        }

    def operation(self, service: str, method: Any, at: tuple[int, ...]) -> dict[str, Any]:
        name = method.name[0].lower() + method.name[1:]
        operation = {"operationId": name, "tags": [service], **self.comment(*at)}
        if method.client_streaming:
            raw = {"schema": {"type": "string", "format": "binary"}}
            request = response = {"content": {"application/octet-stream": raw}}
            operation["parameters"] = [
                {"name": name, "in": "header", "description": text, "schema": {"type": "string"}}
                for name, text in STREAM_HEADERS.items()
            ]
        else:
            request = json_body(self.add(method.input_type, is_request=True))
            response = json_body(self.add(method.output_type, is_request=False))
        responses = {"200": {"description": "Done.", **response}, "default": reference("Error", "responses")}
        return {**operation, "requestBody": request, "responses": responses}

    def add(self, full_name: str, is_request: bool) -> str:
        """Adds the schema of a message and of those within it, and returns its name."""
        name = full_name.rpartition(".")[2]
        at = self.messages[name]
        message = self.proto.message_type[at]
        fields = {}
        for number, field in enumerate(message.field):
            schema = self.field(message, field, is_request)
            if is_request and "$ref" in schema:
                self.schemas[schema["$ref"].rpartition("/")[2]]["nullable"] = True
            elif is_request:
                schema = schema | {"nullable": field.name not in PAYLOADS}
            elif name.endswith("Outcome"):
                # One of its two fields is null.
                schema = {"type": "object", "nullable": True, "allOf": [schema]}
            # OpenAPI 3.0 ignores whatever stands beside a reference.
            fields[field.json_name] = schema | ({} if "$ref" in schema else self.comment(4, at, 2, number))
        # A request is refused for an unknown field, and an answer has all of its own that are not optional.
        rule: dict[str, Any] = {"additionalProperties": False} if is_request else {}
        if is_request:
            required = [field.json_name for field in message.field if field.name in PAYLOADS]
        else:
            required = [field.json_name for field in message.field if not field.proto3_optional]
        if required:
            rule["required"] = required
        self.schemas[name] = {"type": "object", **self.comment(4, at), **rule, "properties": fields}
        return name

    def field(self, message: Any, field: Any, is_request: bool) -> dict[str, Any]:
        for entry in message.nested_type:
            if entry.options.map_entry and field.type_name.endswith(f".{entry.name}"):
                return {"type": "object", "additionalProperties": SCALARS[entry.field[1].type]}
        is_message = field.type == Field.TYPE_MESSAGE
        item = reference(self.add(field.type_name, is_request)) if is_message else SCALARS[field.type]
        return {"type": "array", "items": item} if field.label == Field.LABEL_REPEATED else item

    def comment(self, *at: int) -> dict[str, str]:
        """`at` is a path of field numbers and indices, as descriptor.proto defines for SourceCodeInfo."""
        text = self.locations[at].leading_comments or self.locations[at].trailing_comments
        paragraphs = (" ".join(paragraph.split()) for paragraph in text.split("\n\n"))
        text = re.sub(r"(?<=[a-z])_([a-z])", lambda match: match[1].upper(), "\n\n".join(paragraphs))
        return {"description": text} if text else {}


class Dumper(yaml.SafeDumper):
    def ignore_aliases(self, data: Any) -> bool:
        return True


def text() -> str:
    return HEADING + yaml.dump(Writer().document(), Dumper=Dumper, sort_keys=False, width=120)


if __name__ == "__main__":
    FILE.write_text(text())
