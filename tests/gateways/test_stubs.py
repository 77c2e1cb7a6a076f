"""The gRPC example in Java, with stubs from the proto file alone."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness import (
    COMPILE_PATIENCE,
    ROOT,
    Argument,
    Cluster,
    Launcher,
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


def java(folder: Path) -> list[Argument]:
    classes = ":".join([str(folder), *(library(f"/usr/share/java/{jar}.jar") for jar in JARS)])
    plugin = f"--plugin=protoc-gen-grpc={program('grpc_java_plugin')}"
    run(program("protoc"), plugin, f"--java_out={folder}", f"--grpc_out={folder}", *PROTO)
    options = ("-J-XX:TieredStopAtLevel=1", "-encoding", "UTF-8", "-cp", classes, "-d", folder)
    run(program("javac"), *options, EXAMPLES / "RoundTrip.java", timeout=COMPILE_PATIENCE)
    return [program("java"), "-cp", classes, "RoundTrip"]


@pytest.mark.large
def test_grpc_example(cluster: Cluster, launch: Launcher) -> None:
    port = free_port()
    key = cluster.create_key("wrap")
    command = (*java(launch.path), f"127.0.0.1:{port}", key, "hello")
    launch.gateway("api", "--allow-anonymous", f"--listen=127.0.0.1:{port}", endpoint=port)
    assert run(*command).stdout == b"hello\n"
    with cluster.grant_withdrawn(key), pytest.raises(RuntimeError, match=r"(?i)permission_?denied"):
        run(*command)
