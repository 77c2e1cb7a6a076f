//! Changes the value of a subject: reads it with proof, and orders its next revision.

use super::{
    Fate, OrderOut, Unfinished, advice, carry_out, effect, inbox::give_between, life, sign, step,
};
use crate::{
    context::Reader,
    error::{Failure, code},
    io::output::count,
    render,
    timing::NAME_LOOKUP_TIMEOUT,
};
use quorate_board::cooling::announced_order;
use quorate_client::{Client, Operator, PublicKey, operator::Current};
use quorate_types::{
    Action, Hash, Order, Revised, VerifiedOrder, authority::proof::stated_effect, history::Topic,
};
use tokio::time::timeout;

/// A subject's current value, and the command that changes it.
pub(crate) struct Revision {
    pub(crate) current: Current,
    unfinished: Unfinished,
}

impl Revision {
    /// Reads a value, and tells the operator what is uncertain about it.
    pub(crate) async fn read(
        operator: &Operator,
        subject: &Revised,
        unfinished: Unfinished,
    ) -> Result<Self, Failure> {
        Ok(Self::new(operator, operator.current(subject).await?, unfinished))
    }

    /// Does [`Self::read`] with a value that the caller has read beside other things.
    pub(crate) fn new(operator: &Operator, current: Current, unfinished: Unfinished) -> Self {
        caveats(operator, &current).iter().for_each(|line| eprintln!("warning: {line}"));
        operator.rely_on(&current);
        Self { current, unfinished }
    }

    /// Signs `action` as the next revision, and submits it or writes it to a file.
    pub(crate) async fn order(
        &self,
        operator: &Operator,
        action: Action,
        out: &OrderOut,
    ) -> Result<Fate, Failure> {
        let order = operator.draft_change(&self.current, action, life(out));
        let signed = sign(operator, &order)?;
        self.unfinished.note(&signed, carry_out(operator, &order, &signed, out, None).await)
    }

    /// Does [`Self::order`] together with the orders that it needs.
    pub(crate) async fn order_after(
        &self,
        operator: &Operator,
        earlier: &[Order],
        action: Action,
        out: &OrderOut,
    ) -> Result<Fate, Failure> {
        if earlier.is_empty() {
            return self.order(operator, action, out).await;
        }
        let order = operator.draft_change(&self.current, action, life(out));
        give_between(operator, earlier, &order, None, out).await
    }

    /// Ends a command that changes nothing. It succeeds only if the value is in effect, so that
    /// running a command again continues it.
    pub(crate) async fn confirm(&self, operator: &Operator) -> Result<(), Failure> {
        self.warn_of_waiting(operator).await;
        match &self.current.base {
            Some(base) => step::complete(operator, base).await.map(|()| self.unfinished.forget()),
            None if operator.accepts_unproven() => {
                effect::note(code::NO_QUORUM, "that nothing has to change is a coordinator's word");
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Ends a command that finds nothing to take away with `failure`, unless an earlier run of the
    /// same command has left that to be proven.
    pub(crate) async fn resume(
        &self,
        operator: &Operator,
        failure: Failure,
    ) -> Result<(), Failure> {
        self.warn_of_waiting(operator).await;
        if let Some(base) = &self.current.base
            && let Some(doubt) = Box::pin(cancellation_doubt(operator, base)).await
        {
            eprintln!("warning: UNPROVEN: {doubt}");
        }
        // Another operator's order, or one from a file, leaves nothing in this home.
        step::complete_withdrawal(operator, self.current.base.as_ref()).await?;
        self.unfinished.resume(operator, failure).await
    }

    /// Names the orders about the subject that cool off. A command that gives no order does not
    /// overtake them, so they may yet give what it was to take away.
    async fn warn_of_waiting(&self, operator: &Operator) {
        let reading = timeout(NAME_LOOKUP_TIMEOUT, Box::pin(operator.cooling_off()));
        let Ok(Ok(state)) = reading.await else {
            return eprintln!("warning: it is unknown what waits; see quorate order waiting");
        };
        let subject = |action: &Action| action.revises().map(|(subject, _)| subject);
        for waiting in state.orders.iter().filter(|waiting| waiting.is_open()) {
            let order = waiting.posting.as_deref().and_then(announced_order);
            if order.is_some_and(|order| subject(&order.action) == subject(&self.current.value)) {
                eprintln!(
                    "warning: {}, and this command does not stop it: quorate order veto {}",
                    waiting.line(),
                    waiting.order.short()
                );
            }
        }
    }
}

/// The doubt of a report whose order about a key's state is not the one that the nodes sign.
pub(crate) const OTHER_STATE: &str = "the nodes sign another state than the one that is shown here";

/// What the nodes sign about a subject, for a report.
#[derive(Default)]
pub(crate) struct InEffect {
    /// The value and the order that set it; `None` unless the home is an operator's and nodes answer.
    pub(crate) value: Option<(Action, Option<Hash>)>,
    /// The reasons why the value may not be in effect everywhere.
    pub(crate) lines: Vec<String>,
}

/// Asks the nodes for a subject's value, and whether enough of them hold it.
pub(crate) async fn in_effect(reader: &Reader, subject: &Revised) -> InEffect {
    ask_nodes(&reader.client, reader.operator.as_ref(), subject).await
}

/// Does [`in_effect`] for a caller that has no [`Reader`].
pub(crate) async fn ask_nodes(
    client: &Client,
    operator: Option<&Operator>,
    subject: &Revised,
) -> InEffect {
    let Some(operator) = operator.filter(|o| !o.accepts_unproven()) else {
        let is_operator = client.cluster().roster().is_operator(&client.identity());
        let text = "with --direct or --unproven the nodes are not asked to sign this";
        return InEffect {
            value: None,
            lines: is_operator.then(|| text.into()).into_iter().collect(),
        };
    };
    let current = match operator.current(subject).await {
        Ok(current) => current,
        Err(error) => return InEffect { value: None, lines: vec![error.to_string()] },
    };
    let mut lines = caveats(operator, &current);
    if let Some(base) = &current.base {
        lines.extend(doubt(operator, base).await);
        lines.extend(Box::pin(cancellation_doubt(operator, base)).await);
    }
    InEffect { value: Some((current.value, current.base.map(|base| base.hash()))), lines }
}

/// Says why a key may still be deleted, if a cancellation before its state `base` is unproven.
async fn cancellation_doubt(operator: &Operator, base: &VerifiedOrder) -> Option<String> {
    // The deletion and its cancellation take a revision each.
    let state =
        base.key_state().filter(|s| s.revision > 2 && !stated_effect(base.order()).cancels)?;
    match super::admin(operator).unproven_cancellations_of(vec![state.name.clone()]).await {
        Ok(names) => names?.first().map(|name| {
            format!(
                "too few nodes confirm that an earlier deletion of {name} was cancelled or delayed"
            )
        }),
        Err(error) => Some(error.to_string()),
    }
}

/// Says why a client that a party lists as revoked may still be served, if it may.
pub(crate) async fn revocation_doubt(operator: &Operator, client: PublicKey) -> Option<String> {
    if operator.accepts_unproven() {
        return None;
    }
    let is_revocation =
        |o: &&VerifiedOrder| matches!(o.order().action, Action::RevokeClient { .. });
    match operator.history(&[Topic::Client(client)]).await {
        Ok(orders) => doubt(operator, orders.iter().rfind(is_revocation)?).await,
        Err(error) => Some(error.to_string()),
    }
}

/// Warns if a list that rests on these orders may show access as ended where it is not.
pub(crate) async fn warn_of_unproven(operator: &Operator, orders: &[VerifiedOrder]) {
    if let Some(doubt) = list_doubt(operator, orders).await {
        eprintln!("warning: UNPROVEN: {doubt}");
    }
}

/// Returns the reason for [`warn_of_unproven`], if there is one.
pub(crate) async fn list_doubt(operator: &Operator, orders: &[VerifiedOrder]) -> Option<String> {
    const SHOWN: usize = 5;
    let is_operator = operator.cluster().roster().is_operator(&operator.identity().public());
    if !is_operator || operator.accepts_unproven() {
        return None;
    }
    match operator.unproven_withdrawals(orders).await {
        Ok(orders) if orders.is_empty() => None,
        Ok(orders) => {
            let named: Vec<_> = orders.iter().take(SHOWN).map(Hash::short).collect();
            Some(format!(
                "too few nodes confirm {}, so clients may have access that this list does not \
                 show. See `quorate order show` for {}",
                count(orders.len(), "withdrawal", "withdrawals"),
                named.join(", ")
            ))
        }
        Err(error) => Some(format!("the nodes have not confirmed this list: {error}")),
    }
}

async fn doubt(operator: &Operator, order: &VerifiedOrder) -> Option<String> {
    let error = operator.prove(order).await.map_or_else(Some, |proof| proof.shortfall)?;
    let hash = order.hash().short();
    Some(format!("order {hash} is not in effect for certain: {}", advice::acknowledged(&error)))
}

/// Describes the forks of a value, and too few reports about it.
fn caveats(operator: &Operator, current: &Current) -> Vec<String> {
    let cluster = operator.cluster();
    let mut lines = Vec::new();
    if current.reported_by.len() < current.threshold {
        let nodes = render::nodes(cluster.roster(), &current.reported_by);
        lines.push(format!("only {nodes} reported the current value; others may hold a newer one"));
    }
    for fork in current.forks.iter().map(VerifiedOrder::hash) {
        lines.push(format!(
            "order {} forks from the current value, or reached too few nodes in its time: only what \
             both allow counts, until the next order",
            fork.short()
        ));
    }
    for order in &current.dismissed {
        lines.push(format!(
            "a node holds order {}, which today's operators have not signed: it is left out, and the \
             next order dismisses it",
            order.short()
        ));
    }
    lines
}
