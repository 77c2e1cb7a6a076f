//! Has the committee bind an approved use to one request, before any node answers that.

use crate::{
    client::Client,
    error::{Error, Missing, NodeRef},
    request::{Signed, approval::Approval},
    timing::BINDING_GRACE,
};
use futures_util::{StreamExt, stream::FuturesUnordered};
use quorate_board::{
    Notice, Posting, Section,
    approvals::{Binding, binders, ticket_with_items},
    call::{Call, Listing, Query},
};
use quorate_host::sync::lock;
use quorate_quorum::board::listing;
use quorate_types::{
    Attested, Committee, Format, HeadWithClaims, NodeIndex, Unapproved, text::one_line,
};
use tokio::time::{Instant, timeout_at};

impl Client {
    /// Spends the approval on a signed request, unless it is bound to an equivalent one.
    pub(crate) async fn bind(
        &self,
        approval: &Approval,
        request: &Signed,
        items: &[Vec<u8>],
    ) -> Result<(), Error> {
        let Notice::Use(asked) = &approval.posting.notice else {
            return Err(Error::internal("the approval is no use"));
        };
        let head = HeadWithClaims::from_bytes(&request.head)?.head;
        let ticket = ticket_with_items(&head, request.hash, items);
        let bound = *lock(&approval.bound);
        match bound {
            Some(bound) if bound == ticket => return Ok(()),
            Some(_) => return Err(self.unapproved(asked.committee.indices(), Unapproved::Spent)),
            None => {}
        }
        let binding = Binding { of: approval.posting.hash(), requester: asked.requester, ticket };
        let posting = Posting { notice: Notice::Binding(binding), ..approval.posting.clone() };
        let signed = self.sign_as_party(&posting);
        let query = self.board_query(Section::Uses, Some(signed.hash())).await?;
        // First each member promises to take no other binding. Then it learns that enough have.
        let promise = Call::Post(query.clone(), signed.clone(), Vec::new());
        let needed = binders(&asked.committee);
        let promises = self.ask_members(&asked.committee, &query, &promise, needed).await?;
        let confirm = Call::Post(query.clone(), signed, promises);
        let threshold = asked.committee.threshold().as_usize();
        self.ask_members(&asked.committee, &query, &confirm, threshold).await?;
        *lock(&approval.bound) = Some(ticket);
        Ok(())
    }

    /// Returns at least `needed` listings of the query's posting. With those it waits only briefly
    /// for the other members, since the request's time is running.
    async fn ask_members(
        &self,
        committee: &Committee,
        query: &Query,
        call: &Call,
        needed: usize,
    ) -> Result<Vec<Attested<Listing>>, Error> {
        let cluster = &self.cluster();
        let ask = |node: NodeIndex| async move {
            let reply = self.call_board(node, call).await;
            (node, reply.and_then(|reply| listing(cluster, node, query, reply)))
        };
        let mut calls: FuturesUnordered<_> = committee.indices().map(ask).collect();
        let (mut listings, mut missing, mut end) = (Vec::new(), Vec::new(), None);
        loop {
            let next = match end {
                Some(end) => timeout_at(end, calls.next()).await.ok().flatten(),
                None => calls.next().await,
            };
            let Some((node, result)) = next else { break };
            let reason = match result {
                Ok(listing) if query.only.is_some_and(|id| listing.body.entry(&id).is_some()) => {
                    listings.push(listing);
                    end =
                        end.or((listings.len() >= needed).then(|| Instant::now() + BINDING_GRACE));
                    continue;
                }
                Ok(_) => "does not bind the approval".to_owned(),
                Err(fault) => format!("does not bind the approval: {}", one_line(&fault.message)),
            };
            missing.push(Missing { node: NodeRef::from_roster(cluster.roster(), node), reason });
        }
        let got = listings.len();
        if got < needed { Err(Error::NoQuorum { missing, needed, got }) } else { Ok(listings) }
    }
}
