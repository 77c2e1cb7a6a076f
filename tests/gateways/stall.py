"""Commands that are stopped at the worst moment: after their last check, and before their rename."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from harness import PATIENCE, Argument, eventually, program, run

SHIM = b"""
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
int rename(const char *from, const char *to) {
    if (strcmp(to, getenv("STALLED_TARGET")) == 0) raise(SIGSTOP);
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}
"""


@contextlib.contextmanager
def overtaken(target: Argument, refusal: str, *command: Argument) -> Iterator[None]:
    """Stalls a command while the block writes its target. The command must then fail, and leave that file."""
    with tempfile.TemporaryDirectory() as folder:
        run(program("cc"), "-shared", "-fPIC", "-xc", "-", "-o", f"{folder}/shim.so", stdin=SHIM)
        env = {**os.environ, "LD_PRELOAD": f"{folder}/shim.so", "STALLED_TARGET": str(target)}
        with subprocess.Popen(command, env=env, stderr=subprocess.PIPE, text=True) as stalled:
            try:
                eventually(lambda: os.waitid(os.P_PID, stalled.pid, os.WSTOPPED | os.WNOHANG) is not None)
                yield
                newer = Path(target).read_bytes()
                stalled.send_signal(signal.SIGCONT)
                _, message = stalled.communicate(timeout=PATIENCE)
            finally:
                stalled.kill()
    assert Path(target).read_bytes() == newer, message
    assert stalled.returncode != 0 and refusal in message, message
