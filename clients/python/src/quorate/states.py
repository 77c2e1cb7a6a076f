"""The state of keys as operators ordered it, and the resolution of aliases.

The client pins the order of each alias that it uses. It accepts another key for the alias only with a newer
order that removes the alias from the first key, or with most nodes' receipts for that key's destruction. See
docs/protocol/lifecycle.md.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass

from .asking import Link
from .board import Board
from .errors import CodecError, OrderError, PartyError, UnknownRosterError, VerificationError
from .hashing import verify
from .home import Home
from .key_state import KeyState
from .mandates import HolderOrder, is_mandated
from .orders import MAX_VERSIONS, Front
from .roster import Cluster
from .v1 import client_pb2
from .verdicts import Verdict, Verdicts
from .wire import Reader, Signed

#: The limit for orders read from one response.
MAX_STATES = 64
#: The limit for nodes in a roster.
MAX_NODES = 128


@dataclass(frozen=True)
class StateOrder:
    """An order of action 5 that `m` operators of its roster signed, or the holder of their mandate."""

    signed: Signed
    state: KeyState


def parse_signed_order(data: bytes) -> Signed:
    r = Reader(data)
    r.kind("QSOR")
    signed = Signed.read(r)
    r.finish()
    return signed


def verify_state(cluster: Cluster, signed: Signed) -> StateOrder:
    """Verifies signatures and rules. An expired order passes, since the newest counts at any age."""
    if is_mandated(signed):
        order = HolderOrder.parse(signed)
        if not isinstance(order.action, KeyState):
            raise OrderError("expected an order about a key's state (action 5), got another")
        order.verify(cluster)
        return StateOrder(signed, order.action)
    r = Reader(signed.body)
    front, action = Front.read(r), r.u8("action")
    if action != 5:
        raise OrderError(f"expected an order about a key's state (action 5), got action {action}")
    state = KeyState.read(r)
    r.finish()
    front.check(cluster, signed)
    state.check(front.issued_at)
    return StateOrder(signed, state)


@dataclass(frozen=True)
class DestroyedReceipt:
    """A node's unverified statement that it has destroyed all that it held of a key (`QDST`)."""

    node: int
    key: str
    #: The hash of the order that deleted the key.
    order: bytes
    #: In milliseconds since 1970, by the node's clock.
    at: int
    body: bytes
    signature: bytes

    @classmethod
    def parse(cls, data: bytes) -> DestroyedReceipt:
        r = Reader(data)
        r.kind("QDST")
        node, key, order, at = r.index(), r.key_name(), r.take(32, "order"), r.u64("time")
        receipt = cls(node, key, order, at, data[6:-64], r.take(64, "signature"))
        r.finish()
        return receipt

    def verifies(self, cluster: Cluster) -> bool:
        """Whether that node's identity signed it."""
        nodes = (node for node in cluster.roster.nodes if node.index == self.node)
        return any(
            verify(node.identity, "sig/destroyed.", cluster.fingerprint, self.body, self.signature)
            for node in nodes
        )


def _destroyed_versions(cluster: Cluster, data: bytes) -> set[tuple[int, str, int]]:
    """Returns the entries of a node's receipt for single versions (`QDSV`), if it verifies."""

    def read_entry(r: Reader) -> int:
        version, _order, _at = r.key_version(), r.take(32, "order"), r.u64("time")
        return version

    r = Reader(data)
    try:
        r.kind("QDSV")
        index, key, versions = r.index(), r.key_name(), r.many(MAX_VERSIONS, "versions", read_entry)
        signature = r.take(64, "signature")
        r.finish()
    except CodecError:
        return set()
    signers = (node.identity for node in cluster.roster.nodes if node.index == index)
    # The zero, which no index is, sets it apart from the receipt for a whole key.
    body = bytes(2) + data[6:-64]
    is_signed = any(verify(one, "sig/destroyed.", cluster.fingerprint, body, signature) for one in signers)
    return {(index, key, version) for version in versions if is_signed}


@dataclass(frozen=True)
class Shown:
    """A coordinator's verified response about a name or alias."""

    #: The newest order of each key, never older than the pinned one.
    orders: dict[str, StateOrder]
    #: Verified receipts, at most one for each node.
    destroyed: tuple[DestroyedReceipt, ...] = ()
    #: The node, key and version of each entry in verified receipts for single versions.
    destroyed_versions: frozenset[tuple[int, str, int]] = frozenset()
    #: Whether most nodes have answered, by the coordinator's word.
    has_majority: bool = True
    #: Their number.
    heard: int = 0
    #: The public part of the order that was pinned before. A lower state has passed it only if a seal or a
    #: recovery has voided it.
    pinned: KeyState | None = None

    def state(self, name: str) -> KeyState:
        return self.orders[name].state if name in self.orders else KeyState(name)

    def destruction(self, name: str) -> list[tuple[int, ...] | None]:
        """Returns the versions of a key that each node has signed to have destroyed; `None` for all."""
        by_node: dict[int, tuple[int, ...]] = {}
        for node, key, version in self.destroyed_versions:
            if key == name:
                by_node[node] = (*by_node.get(node, ()), version)
        whole = dict.fromkeys(receipt.node for receipt in self.destroyed if receipt.key == name)
        return list((by_node | whole).values())


class States:
    """The verified states of keys, which are pinned in the home."""

    def __init__(
        self,
        home: Home,
        cluster: Callable[[], Cluster],
        refresh_roster: Callable[[Link], None],
        was_saved: Callable[[str, Link | None], bool],
        board: Board,
    ):
        self._board = board
        #: Tells whether a key has a pinned version that the newest recovery may have saved.
        self._was_saved = was_saved
        self._home, self._cluster, self._refresh_roster = home, cluster, refresh_roster
        self._verdicts = Verdicts(home, cluster, refresh_roster)

    def resolve(self, alias: str, shown: Callable[[str], Shown], now: int) -> str | None:
        """Returns the key that has this alias, if any. `shown` fetches the states for a name."""
        orders = shown(alias).orders
        before, destroyed = None, 0
        # A pin that cannot be judged still guards the alias, or withholding the seal would release it.
        if (pin := self._alias_pin(alias)) and self._verdicts.judge(pin.signed) is not Verdict.VOID:
            before = pin.state.name
        if before is not None and (before not in orders or not orders[before].state.waits(now)):
            # Fetch the previous key's state, or a coordinator could redirect the alias with an old order.
            more = shown(before)
            orders = orders | more.orders
            destroyed = sum(receipt.key == before for receipt in more.destroyed)
        # A deleted key releases its aliases. The previous key counts as deleted only with receipts of most
        # nodes, because a coordinator could withhold a cancellation.
        over = destroyed >= len(self._cluster().roster.nodes) // 2 + 1

        def means(state: KeyState) -> bool:
            return alias in state.aliases and (state.waits(now) or (state.name == before and not over))

        found = [orders[name] for name in sorted(orders) if means(orders[name].state)]
        if not found:
            return None
        if len(found) > 1:
            first, second = (order.state.name for order in found[:2])
            raise VerificationError(
                "the cluster", f"shows {alias} as an alias of two keys, {first} and {second}"
            )
        self._home.put_alias_pin(alias, found[0].signed)
        return found[0].state.name

    def pinned_alias(self, alias: str) -> str | None:
        """The key that an alias meant when it was last used, if that order is still believed."""
        pin = self._alias_pin(alias)
        return pin.state.name if pin and self._verdicts.judge(pin.signed) is Verdict.BELIEVED else None

    def pinned_state(self, name: str) -> KeyState:
        """The state of a key when it was last seen, unless the seal is known to void it."""
        order = self._again(self._home.state_pin(name), f"the state of key {name}")
        if order is None or order.state.name != name or self._has_lapsed(order, None):
            return KeyState(name)
        return KeyState(name) if self._verdicts.judge(order.signed) is Verdict.VOID else order.state

    def _alias_pin(self, alias: str) -> StateOrder | None:
        order = self._again(self._home.alias_pin(alias), f"{alias} as an alias")
        return None if order is None or self._has_lapsed(order, None) else order

    def _has_lapsed(self, order: StateOrder, link: Link | None) -> bool:
        """Returns whether a pinned order is about a key that a recovery has lost. It still verifies."""
        return self._verdicts.predates_recovery(order.signed) and not self._was_saved(order.state.name, link)

    def shown_by(
        self, link: Link, name: str, timeout: float, begun: Future[client_pb2.KeyStateResponse] | None = None
    ) -> Shown:
        """Fetches and verifies the newest order of each key with this name or alias, and the receipts.

        An order that is older than the pinned one is refused. `begun` is the call, if it is under way.
        """
        request = client_pb2.KeyStateRequest(name=name)
        try:
            kind = client_pb2.KeyStateResponse
            answer = link.call("KeyState", request, kind, timeout) if begun is None else begun.result()
        except PartyError as error:
            if not error.unimplemented:
                raise
            answer = client_pb2.KeyStateResponse()  # a release without states, whose keys have none
        shown = list(answer.orders)
        orders: dict[str, StateOrder] = {}
        for data in shown[:MAX_STATES]:
            order = self._verify(link, data)
            self._verdicts.require(link, order.signed, f"a state of key {order.state.name}", timeout)
            if self._verdicts.predates_recovery(order.signed):
                continue  # a recovery states every saved key anew, so an earlier state is a replay
            self._confirm(link, order)
            known = orders.get(order.state.name)
            if known is None or known.state.rank < order.state.rank:
                orders[order.state.name] = order
        before = self._again(self._home.state_pin(name), f"the state of key {name}")
        pinned = None if before is None else before.state.public_part()
        orders = {key: self._never_back(link, order, timeout) for key, order in orders.items()}
        seen = None if name in orders else self._pinned(link, name, timeout)
        if seen is not None and self._verdicts.predates_recovery(seen.signed):
            raise PartyError(
                link.party, f"key {name} is not back yet; operators finish `quorate recovery run`"
            )
        if seen is not None:
            raise VerificationError(
                link.party,
                f"shows no state of key {name}, of which revision {seen.state.revision} was seen",
            )
        receipts = (_destroyed_versions(self._cluster(), said.receipt) for said in answer.nodes[:MAX_NODES])
        heard = {said.node for said in answer.nodes[:MAX_NODES] if not said.reason}
        has_majority = 2 * len(heard) > len(self._cluster().roster.nodes)
        destroyed_versions = frozenset[tuple[int, str, int]]().union(*receipts)
        return Shown(orders, self._receipts(answer), destroyed_versions, has_majority, len(heard), pinned)

    def _confirm(self, link: Link, order: StateOrder) -> None:
        """Refuses a holder's order that is not pinned, unless `t` nodes sign that they hold it."""
        if is_mandated(order.signed) and order.signed != self._home.state_pin(order.state.name):
            self._board.confirm(link, HolderOrder.parse(order.signed))

    def _receipts(self, answer: client_pb2.KeyStateResponse) -> tuple[DestroyedReceipt, ...]:
        """Returns the receipts with valid signatures, one for each node."""
        cluster, receipts = self._cluster(), dict[int, DestroyedReceipt]()
        for said in list(answer.nodes)[:MAX_NODES]:
            try:
                receipt = DestroyedReceipt.parse(said.receipt)
            except CodecError:
                continue
            if receipt.verifies(cluster):
                receipts[receipt.node] = receipt
        return tuple(receipts.values())

    def _verify(self, link: Link, data: bytes) -> StateOrder:
        """Verifies that `m` operators signed an order under a roster of the pinned cluster."""
        try:
            signed = parse_signed_order(data)
            try:
                return verify_state(self._cluster(), signed)
            except UnknownRosterError:
                self._refresh_roster(link)
                return verify_state(self._cluster(), signed)
        except (CodecError, OrderError) as error:
            raise VerificationError(link.party, f"sent a key's state that does not verify: {error}") from None

    def _never_back(self, link: Link, order: StateOrder, timeout: float) -> StateOrder:
        """Pins an order and returns the one that counts. Fails if a higher revision is pinned."""
        state = order.state
        with self._home.lock:
            seen = self._pinned(link, state.name, timeout)
            if seen is not None and state.revision < seen.state.revision:
                raise VerificationError(
                    link.party,
                    f"shows revision {state.revision} of the state of key {state.name}, of which "
                    f"{seen.state.revision} was seen",
                )
            if seen is not None and state.rank <= seen.state.rank:
                return seen
            self._home.put_state_pin(state.name, order.signed)
            return order

    def _pinned(self, link: Link, name: str, timeout: float) -> StateOrder | None:
        """Returns the pinned order about a key's state, unless the seal proves it void."""
        order = self._again(self._home.state_pin(name), f"the state of key {name}")
        if order is None or order.state.name != name or self._has_lapsed(order, link):
            return None
        return order if self._verdicts.believes(link, order.signed, timeout) else None

    def _again(self, pin: Signed | None, what: str) -> StateOrder | None:
        """Verifies a pinned order again, because the file may have been changed."""
        if pin is None:
            return None
        try:
            return verify_state(self._cluster(), pin)
        except (CodecError, OrderError) as error:
            raise VerificationError("the pin file", f"of {what} does not verify: {error}") from None
