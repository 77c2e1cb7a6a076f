"""Asks the members of a key which of its versions are retired, for a client that has no grant.

See docs/protocol/news.md.
"""

from __future__ import annotations

import secrets
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass

from .asking import Link
from .certificate import Key
from .errors import CodecError, PartyError
from .hashing import verify
from .key_state import KeyState, read_versions
from .roster import Cluster
from .transport import MAX_SPARES
from .v1 import news_pb2
from .wire import Reader, listed, prefixed, string, u16

#: Some versions of a key; `None` for every one.
Versions = tuple[int, ...] | None

#: The seconds for one node's answer.
TIMEOUT = 4.0
#: The codes with which the servers of an earlier release meet the question.
_UNKNOWN_QUESTION = ("invalid_input", "incompatible")
_INVALID_ARGUMENT, _UNIMPLEMENTED = 3, 12


@dataclass(frozen=True)
class Answer:
    #: The public part of the state; `None` if the node does not show it to this client.
    state: KeyState | None
    destroyed: Versions = ()


def ask_members(
    link: Link, cluster: Cluster, key: Key, identity: bytes, statements: list[bytes]
) -> tuple[KeyState, list[Versions]]:
    """Returns the state that `t` members sign, and what each member that was heard has destroyed."""
    viewer = identity + listed([statement[6:] for statement in statements])
    question = b"QRTQ" + u16(1) + secrets.token_bytes(32) + viewer + string(key.name)
    members, answers = key.committee.members, list[Answer]()
    pool, willing = ThreadPoolExecutor(MAX_SPARES), len(members)
    try:
        for asked in as_completed([pool.submit(_ask, link, cluster, node, question) for node, _ in members]):
            if (answer := asked.result()) is None:
                continue
            if answer.state is None or answer.state.name != key.name:
                willing -= 1
                if willing < key.threshold:
                    raise _withheld(link, key)
                continue
            answers.append(answer)
            if sum(other.state == answer.state for other in answers) >= key.threshold:
                return answer.state, [other.destroyed for other in answers]
    finally:
        pool.shutdown(wait=False, cancel_futures=True)
    raise PartyError(link.party, f"too few nodes agree on the state of key {key.name}")


def _ask(link: Link, cluster: Cluster, node: int, question: bytes) -> Answer | None:
    """Returns `None` if the node gives no signed answer."""
    request = news_pb2.NewsRequest(node=node, question=question)
    try:
        response = link.call("Changes", request, news_pb2.NewsResponse, TIMEOUT)
        if response.failure.code in (_INVALID_ARGUMENT, _UNIMPLEMENTED):
            return Answer(None)
        return _read(cluster, node, question, response.answer)
    except PartyError as error:
        return Answer(None) if error.error_code in _UNKNOWN_QUESTION else None
    except CodecError:
        return None


def _read(cluster: Cluster, node: int, question: bytes, reply: bytes) -> Answer | None:
    r = Reader(reply)
    r.kind("QRTA")
    answer, index = Answer(r.option("state", KeyState.read), read_versions(r)), r.index()
    message, signature = r.since(0) + prefixed(question), r.take(64, "signature")
    r.finish()
    signer = cluster.roster.node(node)
    if index != node or signer is None:
        return None
    is_signed = verify(signer.identity, "sig/attestation.", cluster.fingerprint, message, signature)
    return answer if is_signed else None


def _withheld(link: Link, key: Key) -> PartyError:
    text = (
        f"does not tell this client whether key {key.name} is disabled or deleted: the client is revoked or "
        "may not see the key, or the servers need an upgrade"
    )
    return PartyError(link.party, text, denied=True)
