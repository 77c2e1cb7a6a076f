//! Holds the versions of `share status` against all that their keys require.

use crate::{io::output::count, time::now};
use quorate_client::{
    Key, KeySummary, Operator,
    admin::hint::{Hint, listed_demands},
    board::Frozen,
};
use quorate_control::viability::{Placement, Requirement, Surroundings, Viability, assess};
use quorate_quorum::holders::{Holders, Obstacles};
use quorate_types::{Committee, Demands, KeyName, intent::Intent};
use serde_json::{Value, json};

/// What the nodes offer to all keys.
#[derive(Clone)]
pub(super) struct Setting {
    pub(super) nodes: Surroundings,
    /// The freezes of nodes' administrators.
    pub(super) freezes: Vec<Frozen>,
}

impl Setting {
    /// Reads the freezes, and the canaries if some key needs them. A failure leaves those unknown.
    pub(super) async fn read(
        operator: &Operator,
        obstacles: &Obstacles,
        needs_canaries: bool,
    ) -> Self {
        let cluster = operator.cluster();
        let mut nodes = Surroundings::new(cluster.roster());
        nodes.online.retain(|node| obstacles.get(*node).is_none());
        if needs_canaries && let Ok(all) = Box::pin(operator.client().canaries()).await {
            let valid = cluster.roster().nodes.iter().filter(|n| all.state(n.index, now()).holds());
            nodes.canaries = Some(valid.map(|node| node.index.get().into()).collect());
        }
        // Nodes of the first releases have no freezes, and answer no question about them.
        let mut freezes = Box::pin(operator.freezes()).await.unwrap_or_default().freezes;
        freezes.retain(|freeze| freeze.order.is_none());
        Self { nodes, freezes }
    }

    fn assess(&self, key: &KeyName, version: Placement) -> Viability {
        let own = self.freezes.iter().filter(|freeze| freeze.target.covers(Some(key), None));
        let frozen_at =
            own.flat_map(|freeze| &freeze.nodes).map(|node| node.get().into()).collect();
        assess(&Placement { frozen_at, ..version }, &self.nodes)
    }
}

/// Returns whether a listed key has a version that its requirements make unusable.
pub(super) fn is_locked(key: &KeySummary, obstacles: &Obstacles, setting: &Setting) -> bool {
    let Ok(name) = KeyName::new(key.name.as_str()) else { return false };
    let demands = listed_demands(key);
    key.versions(obstacles).iter().any(|version| {
        let listed = Placement {
            threshold: version.threshold as usize,
            members: version.committee.iter().copied().collect(),
            holders: version.holders.serving().collect(),
            demands,
            ..Placement::default()
        };
        setting.assess(&name, listed).spare < 0
    })
}

/// Assesses a surveyed version.
pub(super) fn viability(
    key: &Key,
    holders: &Holders,
    demands: Demands,
    setting: &Setting,
) -> Viability {
    let (terms, intent) = (key.epoch().terms(), Intent::from_order(key.epoch().order().order()));
    let whole =
        Placement::new(terms.committee, intent.standing_q.unwrap_or(terms.q), terms.purpose);
    setting.assess(key.name(), Placement { holders: holders.serving().collect(), demands, ..whole })
}

/// States what a requirement other than shares leaves of a version; `None` if shares decide.
pub(super) fn verdict(viability: &Viability) -> Option<String> {
    let (needs, help) = match viability.limit {
        Requirement::Shares if viability.is_uncertain => {
            return Some("it requires canaries, which could not be read".into());
        }
        Requirement::Shares => return None,
        Requirement::Consent => ("nodes that have not frozen it", "`quorate freeze list`"),
        Requirement::Canaries => ("canaries", "`quorate canary list`"),
        Requirement::Cosignatures => ("cosignatures", "`quorate cluster status`"),
    };
    Some(match viability.spare {
        spare @ 0.. => format!("it requires {needs}, so {spare} more may be lost"),
        spare => format!(
            "it requires {needs}, lacks {}, and CANNOT BE USED: {help}",
            count(-spare, "node", "nodes")
        ),
    })
}

/// States which ceremonies cannot run now.
pub(super) fn ceremonies(viability: &Viability, committee: &Committee) -> Option<&'static str> {
    let needs_all = usize::from(committee.least_q()) == committee.size();
    match (viability.spare_to_move, viability.spare_to_create) {
        _ if viability.is_stranded => Some(STRANDED),
        _ if viability.spare < 0 => None,
        (..0, _) if needs_all => Some("refreshes and rotations wait for its absent nodes"),
        (..0, _) => Some(
            "refreshes and rotations wait for its absent nodes; see their option --allow-absent-once",
        ),
        (_, ..0) => Some("rotations wait for its absent nodes"),
        _ => None,
    }
}

pub(super) fn json(viability: &Viability) -> Value {
    let limit = match viability.limit {
        Requirement::Shares => "shares",
        Requirement::Consent => "freezes",
        Requirement::Canaries => "canaries",
        Requirement::Cosignatures => "cosignatures",
    };
    json!({
        "limited_by": (!viability.is_uncertain).then_some(limit), "stranded": viability.is_stranded,
        "spare_to_refresh": viability.spare_to_move, "spare_to_rotate": viability.spare_to_create,
    })
}

const STRANDED: &str = "STRANDED: this hybrid version cannot move to fewer nodes; add one, and \
                        `quorate share reshare KEY --committee NODES`";
