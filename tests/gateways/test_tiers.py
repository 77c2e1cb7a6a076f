"""Every test here and in ../deploy runs in CI or in `just long`, and each gateway has a real client in CI."""

from __future__ import annotations

import re
import sys
from pathlib import Path

import pytest

from harness import ROOT, run

HERE = Path(__file__).parent
FOLDERS = (HERE, ROOT / "tests/deploy")

# By the name of the gateway's page. No cloud calls a test, so for `xks`, `dke` and `azure-ekm` the real
# programs are those that sign or encrypt as the cloud would: botocore and OpenSSL.
REAL_CLIENTS = {
    "api": "test_api.py::test_python_example_is_logged_with_its_user",
    "transit": "test_transit.py::test_clients_follow_the_life_of_a_key[encrypt_with_hvac]",
    "kubernetes": "test_kms2.py::test_apiserver_recovers_when_the_quorum_returns",
    "ssh-agent": "test_ssh_agent.py::test_signing_follows_the_life_of_a_key[ssh-keygen]",
    "xks": "test_xks.py::test_largest_request_with_integrity_value",
    "workspace": "test_workspace.py::test_googles_client_works_unchanged",
    "dke": "test_dke.py::test_admitted_users_decrypt_and_nodes_log_them",
    "azure-ekm": "test_azure_ekm.py::test_openssl_and_the_proxy_read_each_other",
    "aws-kms": "test_aws_kms.py::test_client_through_the_life_of_a_key[with_boto3]",
    "kmip": "test_kmip.py::test_life_of_a_key",
    "pkcs11": "test_pkcs11.py::test_pkcs11_tool_signs_and_verifies",
    "age": "test_age.py::test_files_follow_the_life_of_a_key[age-rage]",
    "clevis": "test_plugins.py::test_clevis_decrypts_with_a_quorum",
    "opentofu": "test_plugins.py::test_opentofu_state_needs_a_quorum",
    "sigstore": "test_plugins.py::test_cosign_signs_with_a_quorum",
}


def collect(*options: str) -> set[str]:
    """Returns the names of the tests that pytest selects, both with and without their parameters."""
    command = (sys.executable, "-m", "pytest", "--collect-only", "--verbosity=-1", "--assert=plain")
    lines = run(*command, *options, cwd=HERE).stdout.decode().splitlines()
    tests = [line for line in lines if re.match(r"\S+\.py::", line)]
    return {*tests, *(test.partition("[")[0] for test in tests)}


@pytest.fixture(scope="module")
def in_ci() -> set[str]:
    return collect()


def test_every_test_is_in_a_tier(in_ci: set[str]) -> None:
    written = {
        f"{file.relative_to(folder)}::{name}"
        for folder in FOLDERS
        for file in folder.rglob("*.py")
        for name in re.findall(r"(?m)^ *(?:async )?def (test_\w+)", file.read_text())
    }
    assert written == {test for test in in_ci | collect("-m", "large") if "[" not in test}


def test_every_gateway_has_a_real_client_in_ci(in_ci: set[str]) -> None:
    overview = (ROOT / "docs/gateways/README.md").read_text().partition("\n## ")[0]
    # The PKCS#11 module is in neither of the page's tables.
    assert REAL_CLIENTS.keys() == {"pkcs11", *re.findall(r"(?m)^\| \[.*?\]\((.*?)\.md\)", overview)}
    assert set(REAL_CLIENTS.values()) - in_ci == set()
