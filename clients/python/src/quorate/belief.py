"""The rules by which a client believes verified orders and epochs. See docs/protocol/clients.md.

A signature verifies for ever, also after its signer has left. A seal ends that: what was signed before it
counts only if the seal lists it, or if those who signed are still there.
"""

from __future__ import annotations

from dataclasses import dataclass

from .certificate import EpochPublic, Key, KeyRecord
from .hashing import H32
from .mandates import HolderOrder, is_mandated
from .orders import Front
from .roster import Cluster, Roster
from .seal import Seal
from .wire import Signed, prefixed, u16, u32

#: What a client judges: a verified order, the verified record of a birth, or a key with its newest epoch.
Judged = Signed | KeyRecord | Key


@dataclass(frozen=True)
class Belief:
    """A roster chain, its sealing roster, and parts of that roster's seal. A missing part proves nothing."""

    cluster: Cluster
    sealing: Roster
    seal: Seal

    def believes(self, judged: Judged) -> bool:
        if isinstance(judged, Signed):
            return self._order(judged)
        if isinstance(judged, KeyRecord):
            return self._birth(judged)
        return self._birth(judged.birth) and (
            judged.newest is None or self._epoch(judged.birth, judged.newest)
        )

    def entries(self, judged: Judged) -> list[bytes]:
        """Returns the entries of a seal on which the belief may depend."""
        if isinstance(judged, Signed):
            return [self._order_hash(judged), *_mandate_hashes(judged)]
        if isinstance(judged, KeyRecord):
            return [certificate_hash(judged.public), judged.public.order, *_mandate_hashes(judged.order)]
        if judged.newest is None:
            return self.entries(judged.birth)
        return [*self.entries(judged.birth), *self.entries(judged.newest), lineup(judged.newest.public)]

    def _order(self, order: Signed) -> bool:
        # A roster without a seal voids nothing, so the sealing roster's operators still count.
        return (
            Front.from_order(order).roster_version >= self.sealing.version
            or any(entry in self.seal for entry in self.entries(order))
            or self._is_signed_under(order, self.sealing)
            or self._is_signed_under(order, self.cluster.roster)
        )

    def _birth(self, birth: KeyRecord) -> bool:
        if certificate_hash(birth.public) in self.seal:
            return True
        return self._order(birth.order) and self._has_an_honest_signer(birth)

    def _epoch(self, birth: KeyRecord, epoch: KeyRecord) -> bool:
        public = epoch.public
        if certificate_hash(public) in self.seal:
            return True
        # A refresh needs no believed order, so one that ran during the sealing stays in service.
        is_refresh = public.committee == birth.public.committee or lineup(public) in self.seal
        return (is_refresh or self._order(epoch.order)) and self._has_an_honest_signer(epoch)

    def _has_an_honest_signer(self, epoch: KeyRecord) -> bool:
        """Returns whether `t` signers of an epoch have not left before the seal.

        The keys of retired nodes could otherwise sign any epoch under an order that once named them.
        """
        since_seal = self.cluster.rosters[self.sealing.version - 1 :]
        identities = {node.identity for roster in since_seal for node in roster.nodes}
        committee = epoch.public.committee
        staying = {index for index, identity in committee.members if identity in identities}
        if len(staying) == len(committee.members):
            return True  # the record has `q` valid signatures of members
        # A record may also carry invalid signatures, so each one that counts is verified again.
        actives = [signature for signature in epoch.actives if signature.node in staying]
        return epoch.public.count_valid("sig/active.", actives) >= committee.threshold

    def _is_signed_under(self, order: Signed, roster: Roster) -> bool:
        if is_mandated(order):
            return HolderOrder.parse(order).warrant.is_given_by(roster, self.cluster.fingerprint)
        return roster.count_signers(order, "sig/order.", self.cluster.fingerprint) >= roster.quorum

    def _order_hash(self, order: Signed) -> bytes:
        return H32("order/hash.", self.cluster.fingerprint, order.body)


def _mandate_hashes(order: Signed) -> list[bytes]:
    """Returns the entry of a seal that covers all orders under this order's mandate, if it has one."""
    return [H32("board/hash.", HolderOrder.parse(order).warrant.posting.body)] if is_mandated(order) else []


def certificate_hash(public: EpochPublic) -> bytes:
    """Returns the entry of a seal for one epoch."""
    return H32("ceremony/certificate.", public.fingerprint, b"QEPO" + u16(2) + public.body())


def lineup(public: EpochPublic) -> bytes:
    """Returns the entry of a seal that covers all refreshes of an epoch: key, public key and committee."""
    key = prefixed(public.key.encode()) + u32(public.version) + public.commitments[0]
    return H32("seal/lineup.", public.fingerprint, key + public.committee.to_bytes())
