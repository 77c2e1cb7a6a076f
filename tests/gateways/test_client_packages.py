"""The Go module and the TypeScript package: installed outside the checkout, linted, and used."""

from __future__ import annotations

import os
import re
import shutil
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA, SECP256K1, EllipticCurvePublicKey
from cryptography.hazmat.primitives.hashes import SHA256

import make_packages
import packages
from authority import Authority
from harness import ROOT, RSA, Cluster, Launcher, free_port, program, run, write_secret
from packages import GO_MODULE, checked, go, node_tool, tool

USERS = Path(__file__).with_name("package_users")
DRIVERS = ROOT / "tests/conformance/drivers"
TOKEN = "token-0123456789abcdef"


@pytest.fixture(scope="module")
def gateways(module_launch: Launcher, cluster: Cluster, curve_keys: None, rsa_key: object) -> dict[str, str]:
    """Starts a gateway for each kind of address, and returns the variables of the tests in package_users."""
    keys = {purpose.upper(): cluster.create_key(purpose) for purpose in ("decrypt", "wrap", "derive", "sign")}
    keys |= {"GUARDED": cluster.create_key("sign"), "LIMITED": cluster.create_key("derive")}
    cluster.operator("key", "require-approval", keys["GUARDED"], "--approver=operator-1")
    cluster.grant(keys["LIMITED"], "--per-day=1")
    prefix = cluster.give_mandate()

    folder, plain, secure = module_launch.path, free_port(), free_port()
    authority, socket = Authority(folder), folder / "api.sock"
    managed = ("--key-prefix", prefix, "--key-manager=gateway=api")
    guarded = (*authority.mutual_tls(), "--token-file", write_secret(folder / "tokens", TOKEN))
    module_launch.gateway("api", f"--listen=127.0.0.1:{plain}", "--allow-anonymous", *managed, endpoint=plain)
    module_launch.gateway("api", f"--listen=127.0.0.1:{secure}", *guarded, endpoint=secure)
    module_launch.gateway("api", "--socket", socket, endpoint=socket)
    aging = free_port()
    module_launch.gateway(
        "api",
        f"--listen=127.0.0.1:{aging}",
        "--allow-anonymous",
        "--max-connection-age-seconds=1",
        endpoint=aging,
    )
    return {
        **keys,
        **{"P256": "p256", "SECP256K1": "secp256k1", "RSA": RSA, "PREFIX": prefix},
        "HTTP": f"http://127.0.0.1:{plain}",
        "HTTPS": f"https://127.0.0.1:{secure}",
        "AGING": f"http://127.0.0.1:{aging}",
        "SOCKET": f"unix:{socket}",
        "CA": str(authority.path),
        "CERT": str(authority.issue("application")),
        "TOKEN": TOKEN,
        "OPERATOR": str(cluster.path / "operator-1"),
    }


@pytest.fixture(scope="module")
def go_application(tmp_path_factory: pytest.TempPathFactory) -> Path:
    application = tmp_path_factory.mktemp("go")
    packages.install_go(application)
    shutil.copy(USERS / "gateway_test.go", application)
    return application


@pytest.fixture(scope="module")
def node_application(tmp_path_factory: pytest.TempPathFactory) -> Path:
    application = tmp_path_factory.mktemp("node")
    packages.install_typescript(application)
    return application


def examples(package: str, language: str, gateways: dict[str, str]) -> list[str]:
    """Returns the code in a package's README, with the address and the keys of these tests."""
    text = (ROOT / "clients" / package / "README.md").read_text()
    for shown, name in {"unix:api.sock": "HTTP", "demo": "DECRYPT", "demo-sign": "SIGN"}.items():
        text = text.replace(f'"{shown}"', f'"{gateways[name]}"')
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```", text)


def test_generated_files_are_current(tmp_path: Path) -> None:
    program("protoc")
    path = f"{Path(tool('protoc-gen-go')).parent}{os.pathsep}{os.environ['PATH']}"
    run(ROOT / "clients/go/generate.sh", tmp_path, env={"PATH": path})
    stubs = {ROOT / "clients/go/gatewayv1" / file.name: file.read_text() for file in tmp_path.iterdir()}
    assert len(stubs) == 2
    outdated = [file for file, text in (stubs | make_packages.files()).items() if file.read_text() != text]
    assert not outdated, "the package's README says how to write them again"


def test_go_passes_its_linters(go_application: Path) -> None:
    assert checked(program("gofmt"), "-l", "clients/go", USERS, DRIVERS, cwd=ROOT) == b""
    (go_application / "driver").mkdir()
    shutil.copy(DRIVERS / "gateway.go", go_application / "driver")
    sources = (".", "./driver", f"{GO_MODULE}/...")
    go("vet", *sources, cwd=go_application)
    checked(tool("go-staticcheck"), *sources, cwd=go_application, env=packages.GO_ENVIRONMENT)


def test_go_handles_a_servers_failures(go_application: Path) -> None:
    assert go("test", "-vet=off", "-count=1", "-parallel=16", GO_MODULE, cwd=go_application).startswith(b"ok")


def test_go_works_with_a_real_gateway(go_application: Path, gateways: dict[str, str]) -> None:
    go("test", "-vet=off", "-count=1", ".", cwd=go_application, env=gateways)
    signed = (go_application / "secp256k1.bin").read_bytes()
    public_key = EllipticCurvePublicKey.from_encoded_point(SECP256K1(), signed[:65])
    public_key.verify(signed[65:], b"hello", ECDSA(SHA256()))


def test_go_readme_runs(go_application: Path, gateways: dict[str, str]) -> None:
    first, *others = examples("go", "go", gateways)
    # The later examples continue the first one's function.
    imports = '"crypto/rand"; "crypto/x509"; "errors"; "io"; "strings"'
    end = "if err != nil || len(request) == 0 || len(signed.Signature) != 64 { log.Fatal(err) }\n}\n"
    start = first.replace("import (", f"import ({imports}").removesuffix("}\n")
    (go_application / "readme").mkdir()
    (go_application / "readme/main.go").write_text("".join([start, *others, end]))
    assert go("run", "./readme", cwd=go_application) == b"hello\nhello\n"


def test_typescript_passes_its_linter(tmp_path: Path) -> None:
    copy = packages.copy_typescript(tmp_path / "package")
    for source in (USERS / "gateway.test.mjs", DRIVERS / "gateway.mjs"):
        shutil.copy(source, copy / "test")
    node_tool("biome", "ci", "--error-on-warnings", "--colors=off", cwd=copy)


@pytest.mark.parametrize(
    "tests",
    [ROOT / "clients/typescript/test/client.test.mjs", USERS / "gateway.test.mjs"],
    ids=["scripted", "real"],
)
def test_typescript_works(node_application: Path, gateways: dict[str, str], tests: Path) -> None:
    command = (program("node"), "--test-reporter=tap", shutil.copy(tests, node_application))
    report = checked(*command, cwd=node_application, env=gateways).decode()
    count = tests.read_text().count("\ntest(")
    assert f"\n# pass {count}\n" in report


def test_typescript_readme_is_typed_and_runs(node_application: Path, gateways: dict[str, str]) -> None:
    # An application needs no declarations of Node, and the types refuse a request without its data.
    mistake = '// @ts-expect-error\n(() => client.encrypt({ key: "a" }));\n'
    (node_application / "readme.ts").write_text("".join(examples("typescript", "ts", gateways)) + mistake)
    options = ("--strict", "--skipDefaultLibCheck", "--module", "nodenext", "--target", "es2022")
    node_tool("tsc", *options, "readme.ts", cwd=node_application)
    assert checked(program("node"), "readme.js", cwd=node_application) == b"hello\nhello\n"
