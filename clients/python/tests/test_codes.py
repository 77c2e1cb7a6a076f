"""The codes of errors, against the reference that the Rust SDK is held to as well."""

from __future__ import annotations

import re
from pathlib import Path

from quorate import QuorateError, RefusedError, _codes, errors
from quorate._reasons import read_reason
from quorate.answers import EXPIRED, REASONS, Refusal
from quorate.blame import Findings

PAGE = Path(__file__).parents[3] / "docs/reference/errors.md"


def test_codes_follow_the_reference() -> None:
    rows = re.findall(r"(?m)^\| `(\w+)` \| (yes|no) \| .* \| (?:`(.*)`|.) \|$", PAGE.read_text())
    assert {code for code, retry, _ in rows if retry == "yes"} == _codes.RETRYABLE
    assert {code: remedy for code, _, remedy in rows if remedy} == _codes.REMEDIES
    classes = [c for c in vars(errors).values() if isinstance(c, type) and issubclass(c, QuorateError)]
    used = {*(c.error_code for c in classes), *_codes.OF_REFUSAL.values(), *_codes.OF_STATUS.values()}
    assert used <= {code for code, _, _ in rows}
    assert set(_codes.OF_REFUSAL) == set(REASONS)


def test_stated_reason_outranks_an_earlier_servers_words() -> None:
    words = "this key is not granted to this client: an operator does that"
    assert read_reason({}, words) == "not_granted"
    assert read_reason({"quorate-reason": "unknown_client"}, words) == "unknown_client"
    assert _codes.of_failed_call(7, "of_a_later_release") == "denied"


def test_slow_clock_is_no_timeout() -> None:
    for ahead, code in ((20, "timeout"), (300_000, "clock")):
        findings = Findings(decided={i: Refusal(i, EXPIRED, None, None, ahead) for i in (1, 2, 3)})
        error = findings.blame("first", 5, 3, str)
        assert isinstance(error, RefusedError) and error.error_code == code
