//! `quorate cluster hybrid`: the rule that makes new keys outlast a quantum computer.

use crate::{
    context::{Context, require_operator},
    error::Failure,
    io::output::{Render, Report},
    ordering::{OrderOut, posting},
    render,
};
use clap::Args;
use quorate_board::{Notice, hybrid::Rule};
use quorate_types::NodeIndex;
use serde_json::json;

#[derive(Debug, Args)]
pub(crate) struct ClusterHybrid {
    /// Make every new version that wraps or decrypts hybrid; nodes refuse others (order)
    #[arg(long)]
    require: bool,
    /// End that rule, after any cooling-off; hybrid keys stay so (order)
    #[arg(long, conflicts_with = "require")]
    end: bool,
    #[command(flatten)]
    out: OrderOut,
}

pub(crate) async fn run(cx: &Context, args: &ClusterHybrid) -> Result<Report, Failure> {
    let operator = cx.operator()?;
    if args.require || args.end {
        let notice = Notice::HybridRule(Rule { is_required: args.require });
        return Ok(posting::give(&operator, notice, &args.out).await?.report());
    }
    require_operator(&operator)?;
    let (rule, cluster) = (operator.hybrid_rule().await?, operator.cluster());
    let text = if rule.enforced_by.is_empty() {
        "new keys are hybrid only with --hybrid; for all: quorate cluster hybrid --require".into()
    } else {
        let nodes = render::nodes(cluster.roster(), &rule.enforced_by);
        format!("new versions that wrap or decrypt must be hybrid, at {nodes}")
    };
    let indices = |nodes: &[NodeIndex]| nodes.iter().map(|node| node.get()).collect::<Vec<_>>();
    let json = json!({
        "required": rule.is_in_force(),
        "enforced_by": indices(&rule.enforced_by), "lacking": indices(&rule.lacking),
    });
    Ok(Report::new(text, json))
}
