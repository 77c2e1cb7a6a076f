//! `quorate cluster resolve`: ends a fork of rosters.

use super::{Changing, Dropping, report::RosterReport};
use crate::{
    commands::review::ask,
    context::Context,
    error::Failure,
    io::output::{Render, count},
    ordering::{
        admin, caution, ordering,
        step::{self, Step},
        write,
    },
    render::{self, differences, roster::describe_roster},
};
use clap::Args;
use quorate_client::{
    admin::{RosterFork, SignedChain},
    board::Papers,
    operator::Branch,
};
use serde_json::{Value, json};
use std::path::PathBuf;

#[derive(Debug, Default, Args)]
pub(crate) struct ClusterResolve {
    /// The roster to keep, by a prefix of its hash
    pub(crate) stays: Option<String>,
    #[command(flatten)]
    pub(crate) how: Changing,
    #[command(flatten)]
    pub(crate) dropping: Dropping,
}

/// Shows both sides of a fork, or resolves it in favour of the side that `stays`.
///
/// # Errors
/// Fails if there is no such side, too few have signed, a withdrawal would be undone without
/// consent, or nobody takes the roster.
pub(crate) async fn run(cx: &Context, args: &ClusterResolve) -> Result<ResolveReport, Failure> {
    let operator = cx.operator()?;
    // Without a chosen side, only show the fork.
    let Some(stays) = &args.stays else {
        return Ok(ResolveReport::Shown(Branches(operator.branches().await?)));
    };
    let draft = admin(&operator).resolve_roster_fork(stays).await?;
    caution(&operator, &Papers::Roster(draft.chain())).await;
    ask(&describe_roster(draft.follows(), draft.roster()), "Sign this roster", args.how.yes)?;
    let signed = admin(&operator).sign_roster(&draft)?;
    let (known, papers) = (operator.cluster(), Papers::Roster(signed.chain.clone()));
    if let Some(file) = args.how.out.roster_out.clone() {
        write(&file, &papers)?;
        return Ok(ResolveReport::Written { file, version: draft.roster().version, signed });
    }
    // The sides of a fork have different operators, and so no common inbox.
    if signed.signatures < signed.needed {
        return Err(Failure::usage(format!(
            "{} of each side must sign: use --roster-out FILE, and pass it on",
            count(signed.needed, "operator", "operators")
        )));
    }
    let dropping = args.dropping.consent();
    let ordering = ordering(&operator).just_drafted().fork_consent(&dropping);
    let taken = step::take(ordering, &papers, Step::Submit).await;
    RosterReport::submitted(known, None, taken).map(ResolveReport::Submitted)
}

pub(crate) enum ResolveReport {
    Shown(Branches),
    Written { file: PathBuf, version: u32, signed: SignedChain },
    Submitted(RosterReport),
}

impl Render for ResolveReport {
    fn text(&self) -> String {
        match self {
            Self::Shown(branches) => branches.text(),
            Self::Written { file, signed, .. } => format!(
                "written to {}, signed by {} of {}; next: quorate cluster sign, then quorate cluster \
                 submit",
                file.display(),
                signed.signatures,
                signed.needed
            ),
            Self::Submitted(report) => report.text(),
        }
    }

    fn json(&self) -> Value {
        match self {
            Self::Shown(branches) => branches.json(),
            Self::Written { version, .. } => json!({ "done": false, "version": version }),
            Self::Submitted(report) => report.json(),
        }
    }

    fn ends(&self) -> Option<Failure> {
        let Self::Submitted(report) = self else { return None };
        report.ends()
    }
}

/// The chains that the nodes follow.
pub(crate) struct Branches(Vec<Branch>);

impl Branches {
    fn version(&self) -> u32 {
        self.0.first().map_or(0, |branch| branch.cluster.roster().version)
    }
}

impl Render for Branches {
    fn text(&self) -> String {
        let Some(RosterFork { here, there, split, .. }) = RosterFork::among(&self.0).next() else {
            let version = self.version();
            return format!(
                "no fork: the nodes that answer follow one chain, up to version {version}"
            );
        };
        let version = split.version;
        // Both sides are described as changes to the last roster that they share.
        let before = here.cluster.at(version - 1).map(|(roster, _)| roster);
        let mut lines = vec![format!("TWO ROSTERS of version {version}: the cluster has forked")];
        for (branch, hash) in [(here, split.here), (there, split.there)] {
            let roster = branch.cluster.roster();
            let nodes = if branch.nodes.is_empty() {
                "no node that answers".to_owned()
            } else {
                render::nodes(roster, &branch.nodes)
            };
            lines.push(format!("{}: followed by {nodes}", hash.short()));
            lines.extend(before.iter().flat_map(|before| differences(before, roster)));
        }
        lines.push(format!(
            "choose the roster to keep: `quorate cluster resolve {}`, or `… {}`. Orders under the \
             other one become invalid",
            split.here.short(),
            split.there.short()
        ));
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let Some(RosterFork { here, there, split, .. }) = RosterFork::among(&self.0).next() else {
            return json!({ "forked": false, "version": self.version() });
        };
        let sides = [(here, split.here), (there, split.there)].map(|(branch, hash)| {
            json!({
                "hash": hash.to_string(), "version": branch.cluster.roster().version,
                "nodes": branch.nodes.iter().map(|n| n.get()).collect::<Vec<_>>(),
            })
        });
        json!({ "forked": true, "version": split.version, "sides": sides })
    }
}
