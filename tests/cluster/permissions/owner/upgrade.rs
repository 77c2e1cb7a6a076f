//! The rule in a rolling upgrade, at 3 of 4 with the own nodes 1 and 2.

use super::has;
use quorate_board::{Notice, call::Call, owner::Rule};
use quorate_client::{
    Client, Deadline, Fault, NodeIndex, NodesTransport, Operator,
    operator::Via,
    ordering::{Ordering, OrderingError, State},
    transport::{BoxFuture, Transport},
};
use quorate_tests::{Cluster, eventually, ok};
use quorate_types::Format;
use std::{sync::Arc, time::Duration};

/// Some nodes refuse the rule as 0.1.1 does, which cannot decode it. All else reaches the real nodes.
struct Mixed {
    nodes: NodesTransport,
    earlier: &'static [u16],
}

impl Transport for Mixed {
    quorate_tests::forward!(nodes: rosters, key, evaluate);

    fn party(&self) -> String {
        "the nodes".into()
    }

    fn board(
        &self,
        node: NodeIndex,
        call: Vec<u8>,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<u8>, Fault>> {
        if self.earlier.contains(&node.get())
            && matches!(Call::from_bytes(&call), Ok(Call::Post(..)))
        {
            return Box::pin(async {
                Err(Fault::invalid("kind of posting: 24 is not known here"))
            });
        }
        self.nodes.board(node, call, deadline)
    }
}

#[test]
#[ignore = "ci"]
fn rule_is_not_claimed_beside_earlier_nodes() {
    let mut cluster = Cluster::of(4).threshold(3).start();
    let (home, runtime) = (cluster.home("operator-1"), tokio::runtime::Runtime::new().unwrap());
    let _context = runtime.enter();
    let operator = Operator::open(&home, None, &Via::Coordinators).unwrap();
    let roster = operator.cluster().roster().clone();
    let rule = Rule::new(roster.nodes[..2].iter().map(|node| node.identity).collect(), 3);
    let draft = operator.draft_posting(Notice::OwnerRule(rule), Duration::from_secs(3600));
    let signed = runtime.block_on(draft).unwrap();
    // It would bring the rule to the real nodes.
    cluster.stop_coordinator();

    let numbers = |nodes: &[NodeIndex]| nodes.iter().map(|node| node.get()).collect::<Vec<_>>();
    for (earlier, awaited) in [(&[2, 4][..], Some(vec![2])), (&[4][..], None)] {
        let nodes = NodesTransport::new(operator.identity(), &roster).unwrap();
        let mixed = Client::builder().home(&home).transport(Arc::new(Mixed { nodes, earlier }));
        let client = mixed.build().unwrap();
        let posted = runtime.block_on(client.post(&signed)).unwrap();
        let state = runtime.block_on(Ordering::new(&operator).posted(posted)).state;
        assert!(matches!(state, State::Incomplete(OrderingError::NotEnforced)), "{state:?}");
        let rule = runtime.block_on(client.owner_rule()).unwrap().unwrap();
        assert_eq!(numbers(&rule.lacking), earlier);
        let unconfirmed = rule.awaited(&roster, |node| rule.enforced_by.contains(&node));
        assert_eq!(unconfirmed.as_deref().map(numbers), awaited);
        has(&rule.findings(&roster, &[])[0].line(), "upgrade it if it runs an earlier release");
    }

    // Once the last node is upgraded, no operator has to act.
    cluster.start_coordinator();
    eventually("the rule at all nodes", || {
        let shown = ok(&cluster.operator(&["cluster", "owner"]));
        shown.contains("the own nodes enforce it") && !shown.contains("NOT ENFORCED")
    });
}
