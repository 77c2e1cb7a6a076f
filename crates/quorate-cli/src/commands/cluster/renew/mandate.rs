//! Takes a mandate to the new identities if it is approved only after a renewal.

use super::sign_papers;
use crate::{
    error::{Failure, code},
    ordering::{
        admin, effect, ordering,
        step::{self, Step},
    },
};
use quorate_board::{Notice, VerifiedPosting};
use quorate_client::{Operator, renewal::Sequel};

/// Signs and posts the copy of a submitted mandate, if that names a replaced identity. The mandate is
/// submitted in any case, so a failure is only a warning.
pub(crate) async fn follow(operator: &Operator, posting: &VerifiedPosting) {
    let Notice::Mandate(mandate) = posting.notice() else { return };
    let cluster = operator.cluster();
    let mut members = mandate.seats.iter().flat_map(|seat| seat.committee.members());
    if members.all(|member| cluster.names(member.index, &member.identity)) {
        return;
    }
    if let Err(failure) = Box::pin(post_copy(operator, posting)).await {
        eprintln!(
            "warning: {} cannot create keys under this mandate until it has followed the new identity: \
             {failure}",
            mandate.holder
        );
        effect::note(code::PENDING, "the mandate has not followed the renewal");
    }
}

async fn post_copy(operator: &Operator, posting: &VerifiedPosting) -> Result<(), Failure> {
    let mut sequel = Sequel::read_mandate(admin(operator), posting.hash()).await?;
    let own = operator.identity().public();
    // Whoever only submits a file has approved nothing.
    if posting.operators().contains(&own) && !sequel.awaiting(&own).is_empty() {
        sign_papers(operator, &mut sequel).await?;
    }
    if let Some(reason) = sequel.stuck.first() {
        return Err(Failure::new(reason));
    }
    if !sequel.unsigned().is_empty() {
        return Err(Failure::new("next, by another operator: quorate cluster renew"));
    }
    for copy in sequel.mandates(operator)? {
        step::take(ordering(operator), &copy, Step::Submit).await.whole()?;
        eprintln!("the mandate has followed the new identities of the roster");
    }
    Ok(())
}
