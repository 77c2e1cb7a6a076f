//! Holds a key's custody against what the nodes sign about its grants and its state.
//!
//! A threshold of nodes confirms a custody, but a withdrawal needs more: no quorum may lack it.

use crate::ordering::revision::{OTHER_STATE, ask_nodes, revocation_doubt};
use quorate_client::{Client, Operator};
use quorate_types::{Action, Grantee, KeyCustody, Revised, SetAccess};

/// A custody's grants as the nodes serve them, as far as the reader may ask them.
pub(crate) struct Served {
    /// The grants, without what forks, and waiting or vetoed orders, have withdrawn.
    pub(crate) access: SetAccess,
    /// The reasons why the grants, a revocation or the key's state may not be in effect.
    pub(crate) doubts: Vec<String>,
}

impl Served {
    pub(crate) async fn read(
        client: &Client,
        operator: Option<&Operator>,
        custody: &KeyCustody,
    ) -> Self {
        let (Self { access, doubts }, revocations, state) = tokio::join!(
            Box::pin(Self::grants(client, operator, custody)),
            Box::pin(revocation_doubts(operator, custody)),
            Box::pin(state_doubts(client, operator, custody))
        );
        Self { access, doubts: [revocations, doubts, state].concat() }
    }

    async fn grants(client: &Client, operator: Option<&Operator>, custody: &KeyCustody) -> Self {
        let ordered = custody.access();
        let base = custody.access_order().access().map(|_| custody.access_order().hash());
        let effect = ask_nodes(client, operator, &Revised::Access(ordered.name.clone())).await;
        match effect.value {
            Some((Action::SetAccess(served), order))
                if order == base || served.grants == ordered.grants =>
            {
                let access = SetAccess { grants: served.grants, ..ordered };
                Self { access, doubts: effect.lines }
            }
            // A client may not ask.
            None if effect.lines.is_empty() => Self { access: ordered, doubts: Vec::new() },
            _ => {
                let name = &ordered.name;
                let doubt =
                    format!("the nodes have not confirmed these grants: quorate key access {name}");
                Self { access: ordered, doubts: vec![doubt] }
            }
        }
    }
}

async fn revocation_doubts(operator: Option<&Operator>, custody: &KeyCustody) -> Vec<String> {
    let mut doubts = Vec::new();
    for grant in &custody.access().grants {
        if let (Some(operator), Grantee::Client { client, name }) = (operator, &grant.to)
            && custody.is_revoked(client)
            && let Some(doubt) = revocation_doubt(operator, *client).await
        {
            doubts.push(format!("the revocation of {name}: {doubt}"));
        }
    }
    doubts
}

async fn state_doubts(
    client: &Client,
    operator: Option<&Operator>,
    custody: &KeyCustody,
) -> Vec<String> {
    let Some(shown) = custody.orders.iter().find(|order| order.key_state().is_some()) else {
        return Vec::new();
    };
    let effect = ask_nodes(client, operator, &Revised::KeyState(custody.name().clone())).await;
    let other = effect.value.filter(|(_, order)| *order != Some(shown.hash()));
    let lines = other.map(|_| OTHER_STATE.to_owned()).into_iter().chain(effect.lines);
    lines.map(|line| format!("the key's state: {line}")).collect()
}
