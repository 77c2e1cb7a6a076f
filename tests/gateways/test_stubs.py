"""The gRPC examples in Go and Java, with stubs from the proto file alone."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from harness import (
    COMPILE_PATIENCE,
    ROOT,
    Argument,
    Cluster,
    Launcher,
    build_go,
    free_port,
    library,
    program,
    run,
)

EXAMPLES = ROOT / "clients/gateway/grpc"
PROTO = (f"-I{ROOT}/proto/quorate/gateway/v1", "gateway.proto")
JARS = [
    *(f"grpc-{part}" for part in ("api", "context", "core", "netty", "protobuf", "protobuf-lite", "stub")),
    *(f"netty-{part}" for part in ("buffer", "codec", "codec-http", "codec-http2", "common", "handler")),
    *("netty-handler-proxy", "netty-resolver", "netty-transport"),
    *("geronimo-annotation-1.3-spec", "guava", "perfmark-api", "protobuf"),
]


def go(folder: Path, example: str = "round_trip.go") -> list[Argument]:
    library("/usr/share/gocode/src/google.golang.org/grpc")
    program("protoc-gen-go-grpc")
    package = folder / "src/example/gatewayv1"
    package.mkdir(parents=True)
    out = f"paths=source_relative:{package}"
    run(program("protoc"), f"--go_out={out}", f"--go-grpc_out={out}", *PROTO)
    return [build_go(EXAMPLES / example, folder)]


def java(folder: Path) -> list[Argument]:
    classes = ":".join([str(folder), *(library(f"/usr/share/java/{jar}.jar") for jar in JARS)])
    plugin = f"--plugin=protoc-gen-grpc={program('grpc_java_plugin')}"
    run(program("protoc"), plugin, f"--java_out={folder}", f"--grpc_out={folder}", *PROTO)
    options = ("-J-XX:TieredStopAtLevel=1", "-encoding", "UTF-8", "-cp", classes, "-d", folder)
    run(program("javac"), *options, EXAMPLES / "RoundTrip.java", timeout=COMPILE_PATIENCE)
    return [program("java"), "-cp", classes, "RoundTrip"]


@pytest.mark.large
@pytest.mark.parametrize("build", [go, java])
def test_grpc_example(cluster: Cluster, launch: Launcher, build: Callable[[Path], list[Argument]]) -> None:
    port = free_port()
    key = cluster.create_key("wrap")
    command = (*build(launch.path), f"127.0.0.1:{port}", key, "hello")
    launch.gateway("api", f"--listen=127.0.0.1:{port}", endpoint=port)
    assert run(*command).stdout == b"hello\n"
    with cluster.grant_withdrawn(key), pytest.raises(RuntimeError, match=r"(?i)permission_?denied"):
        run(*command)
