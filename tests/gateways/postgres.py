"""Debian's PostgreSQL on loopback, which admits only TLS and a password."""

from __future__ import annotations

import contextlib
import copy
import itertools
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from authority import Authority
from harness import PATIENCE, Argument, eventually, free_port, program, run, write_secret

PASSWORD = "password for tests"
# The server refuses to run as root.
USER = "nobody" if os.geteuid() == 0 else None


class Postgres:
    def __init__(self, path: Path) -> None:
        roots = (Path("/"), Path(os.environ.get("QUORATE_CLIENTS", "/"), "debian"))
        found = [file for root in roots for file in root.glob("usr/lib/postgresql/*/bin/initdb")]
        self.bin = Path(found[0] if found else program("initdb")).parent
        self.path, self.port, self.data = path, free_port(), path / "data"
        self.authority = Authority(path, "database-ca")
        self.password = write_secret(path / "password", PASSWORD + "\n")
        self.process: subprocess.Popen[bytes] | None = None
        self._pem = self.authority.issue("database")
        self._numbers = itertools.count(1)
        for file in (path, self._pem) if USER else ():
            shutil.chown(file, USER)
        self._initialize()

    def start(self) -> None:
        tls = ("--ssl=on", f"--ssl_cert_file={self._pem}", f"--ssl_key_file={self._pem}")
        listen = ("-h", "127.0.0.1", "-p", str(self.port), "-k", self.path)
        # The store must flush although the server's default does not.
        self.process = self._spawn("postgres", "-D", self.data, *listen, *tls, "--synchronous_commit=off")
        eventually(lambda: self.sql("postgres", "SELECT 1"))

    def kill(self) -> None:
        """Ends all processes of the server at once, as a crash would."""
        if self.process is None:
            return
        # Each child has a process group of its own.
        self.process.send_signal(signal.SIGSTOP)
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split()
        for child in children:
            os.kill(int(child), signal.SIGKILL)
        self.process.kill()
        self.process.wait()
        self.process = None
        eventually(lambda: not any(_is_running(child) for child in children))

    def wipe(self) -> None:
        """Replaces the server with a new one, which has no database."""
        self.kill()
        shutil.rmtree(self.data)
        self._initialize()

    def create_database(self, name: str | None = None) -> str:
        name = name or f"store{next(self._numbers)}"
        self.sql("postgres", f"CREATE DATABASE {name} OWNER quorate")
        return name

    def url(self, database: str) -> str:
        files = f"password_file={self.password}&sslrootcert={self.authority.path}"
        return f"postgres://quorate@127.0.0.1:{self.port}/{database}?{files}"

    def sql(self, database: str, statements: str) -> str:
        login = ("-h", self.path, "-p", str(self.port), "-U", "admin", "-d", database)
        return run(self.bin / "psql", "-XAtq", "-vON_ERROR_STOP=1", *login, "-c", statements).stdout.decode()

    @contextlib.contextmanager
    def session(self, database: str, statements: str) -> Iterator[None]:
        """Keeps a transaction open after its statements."""
        login = ("-h", self.path, "-p", str(self.port), "-U", "admin", "-d", database)
        command = (self.bin / "psql", "-XAtq", "-vON_ERROR_STOP=1", *login)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as psql:
            print(f"BEGIN; {statements}; SELECT 'done';", file=psql.stdin, flush=True)
            assert psql.stdout and psql.stdout.readline() == "done\n"
            yield

    def configure(self, name: str, value: str) -> None:
        """Changes a setting, also in open sessions."""
        self.sql("postgres", f"ALTER SYSTEM SET {name} = '{value}'")
        self.sql("postgres", "SELECT pg_reload_conf()")
        eventually(lambda: self.sql("postgres", f"SHOW {name}").strip() == value)

    @contextlib.contextmanager
    def clone(self, is_standby: bool = False, pem: Path | None = None) -> Iterator[Postgres]:
        """Runs a copy of the server at another port, optionally with another certificate."""
        other = copy.copy(self)
        other.port, other.process, other._pem = free_port(), None, pem or self._pem
        other.data = self.path / f"data-{other.port}"
        login = ("-h", self.path, "-p", str(self.port), "-U", "admin")
        options = ("-D", other.data, "-cfast", "-Xfetch", "--no-sync", "--no-manifest")
        assert self._spawn("pg_basebackup", *login, *options, *["-R"] * is_standby).wait(PATIENCE) == 0
        if USER:
            shutil.chown(other._pem, USER)
        try:
            other.start()
            yield other
        finally:
            other.kill()
            shutil.rmtree(other.data)

    def _initialize(self) -> None:
        options = ("-U", "admin", "--auth=trust", "--no-sync", "--no-locale", "-E", "UTF8")
        assert self._spawn("initdb", "-D", self.data, *options).wait(PATIENCE) == 0
        rules = "local all all trust\nhostssl all all 127.0.0.1/32 scram-sha-256\n"
        (self.data / "pg_hba.conf").write_text(rules + "local replication all trust\n")
        self.start()
        self.sql("postgres", f"SET synchronous_commit = on; CREATE ROLE quorate LOGIN PASSWORD '{PASSWORD}'")

    def _spawn(self, name: str, *arguments: Argument) -> subprocess.Popen[bytes]:
        with (self.path / "log").open("ab") as log:
            command = (self.bin / name, *arguments)
            return subprocess.Popen(command, stdout=log, stderr=log, cwd=self.path, user=USER)


def _is_running(pid: str) -> bool:
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text().rsplit(") ", 1)[1][0] != "Z"
    return False


@contextlib.contextmanager
def running_postgres() -> Iterator[Postgres]:
    with tempfile.TemporaryDirectory(prefix="quorate-") as folder:
        server = Postgres(Path(folder))
        try:
            yield server
        finally:
            server.kill()
