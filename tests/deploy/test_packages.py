"""The Debian packages' scripts, with Debian's helpers and a mock of systemctl, and the image."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

from harness import COMPILE_PATIENCE, ROOT, program, run

UNIT = "quorate-node.service"


class System:
    """A root folder in which systemd seems to run, and whose user for the node exists."""

    def __init__(self, root: Path) -> None:
        program("deb-systemd-helper")
        self.root = root
        self.warnings = ""
        for folder in ("run/systemd/system", "lib/systemd/system", "usr/sbin", "mocks"):
            (root / folder).mkdir(parents=True)
        shutil.copy(ROOT / "deploy/systemd" / UNIT, root / "lib/systemd/system")
        self.script("mocks/getent", "exit 0")
        self.script("mocks/chown", "exit 0")
        self.script("mocks/systemctl", f'echo "$*" >>{root}/calls; ! [ -e {root}/broken ]')

    def script(self, name: str, text: str) -> None:
        (self.root / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.root / name).chmod(0o755)

    def dpkg(self, script: str, *arguments: str) -> list[str]:
        """Runs a maintainer script, and returns what it asked systemctl to do with the unit."""
        (self.root / "calls").write_text("")
        text = (ROOT / "deploy/debian" / script).read_text().replace("@NAME@", "quorate-node")
        env = {"DPKG_ROOT": str(self.root), "DPKG_MAINTSCRIPT_PACKAGE": "quorate-node"}
        result = run(
            "sh",
            "-c",
            text,
            script,
            *arguments,
            env=env | {"PATH": f"{self.root}/mocks:{os.environ['PATH']}"},
        )
        self.warnings = result.stderr.decode()
        return [call for call in (self.root / "calls").read_text().splitlines() if UNIT in call]


@pytest.fixture
def system(tmp_path: Path) -> System:
    return System(tmp_path)


def test_upgrade_restarts_unless_the_policy_forbids(system: System) -> None:
    assert system.dpkg("postinst", "configure", "") == []
    assert system.dpkg("postinst", "configure", "0.1.0") == [f"try-restart {UNIT}"]
    assert system.dpkg("prerm", "upgrade", "0.1.2") == []
    system.script("usr/sbin/policy-rc.d", "exit 101")
    assert system.dpkg("postinst", "configure", "0.1.0") == []
    assert system.dpkg("prerm", "remove") == []


def test_upgrade_leaves_a_closed_key_folder_closed(system: System) -> None:
    folder = system.root / "etc/quorate"
    system.dpkg("postinst", "configure", "")
    assert folder.stat().st_mode & 0o1777 == 0o1775
    folder.chmod(0o700)
    system.dpkg("postinst", "configure", "0.1.0")
    assert folder.stat().st_mode & 0o1777 == 0o700


def test_package_warns_of_an_archives_unit(system: System) -> None:
    system.dpkg("postinst", "configure", "")
    assert "overrides" not in system.warnings
    shutil.copytree(system.root / "lib", system.root / "usr/local/lib")
    system.dpkg("postinst", "configure", "")
    assert f"/usr/local/lib/systemd/system/{UNIT} overrides" in system.warnings


def test_failing_systemd_does_not_stop_dpkg(system: System) -> None:
    (system.root / "broken").touch()
    assert system.dpkg("postinst", "configure", "0.1.0") == [f"try-restart {UNIT}"]
    assert system.dpkg("prerm", "remove") == [f"stop {UNIT}"]
    system.dpkg("postrm", "remove")


def test_only_a_purge_disables_the_service(system: System) -> None:
    system.dpkg("postinst", "configure", "")
    link = system.root / "etc/systemd/system/multi-user.target.wants" / UNIT
    assert not link.is_symlink()
    link.parent.mkdir(parents=True)
    link.symlink_to(f"/lib/systemd/system/{UNIT}")
    assert system.dpkg("prerm", "remove") == [f"stop {UNIT}"]
    (system.root / "lib/systemd/system" / UNIT).unlink()
    system.dpkg("postrm", "remove")
    assert link.is_symlink()
    system.dpkg("postrm", "purge")
    assert not link.is_symlink()


@pytest.mark.large
def test_image_gets_certificate_authorities() -> None:
    docker, bundle = program("docker"), "/etc/ssl/certs/ca-certificates.crt"
    base = run("bash", ROOT / "tests/deploy/docker/base-images.sh", "runtime", timeout=COMPILE_PATIENCE)
    # Like Debian's own images, this one trusts nobody.
    recipe = b"FROM " + base.stdout.split()[-1] + b"\nRUN dpkg --purge ca-certificates\n"
    bare = run(docker, "build", "--quiet", "-", stdin=recipe).stdout.decode().strip()
    assert run(docker, "run", "--rm", bare, "test", "-e", bundle, check=False).returncode == 1
    options = ("--quiet", "--file=deploy/Dockerfile", "--target=runtime", f"--build-arg=RUNTIME_IMAGE={bare}")
    context = run("tar", "--create", "deploy", cwd=ROOT).stdout
    image = (
        run(docker, "build", *options, "-", stdin=context, timeout=COMPILE_PATIENCE).stdout.decode().strip()
    )
    try:
        assert b"BEGIN CERTIFICATE" in run(docker, "run", "--rm", "--entrypoint=cat", image, bundle).stdout
    finally:
        run(docker, "image", "rm", image)
