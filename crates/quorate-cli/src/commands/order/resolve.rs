//! `quorate order resolve`: ends a fork of a chain of orders.

use crate::{
    context::Context,
    error::Failure,
    ordering::{Done, OrderOut, drafter, give, read, report_fate},
    render::ordered::Ordered,
};
use clap::Args;
use quorate_client::admin::ForkSide;
use quorate_types::{Action, ResolveFork};
use std::path::Path;

#[derive(Debug, Default, Args)]
pub(crate) struct OrderResolve {
    /// The order to keep: its hash, a prefix of the hash, or its file
    pub(crate) stays: String,
    /// The order to discard, together with all its successors
    pub(crate) falls: String,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// Resolves a fork by ordering that `stays` is kept and `falls` is discarded.
///
/// # Errors
/// Fails if the orders have different predecessors, or the resolution is refused.
pub(crate) async fn run(cx: &Context, args: &OrderResolve) -> Result<Ordered<Done>, Failure> {
    let operator = cx.operator()?;
    let (stays, falls) = (side(&args.stays)?, side(&args.falls)?);
    let order = drafter(&operator, &args.order).resolve_fork(&stays, &falls).await?;
    let Action::ResolveFork(ResolveFork { stays, falls, .. }) = &order.action else {
        return Err(Failure::new("a resolution is another kind of order"));
    };
    let fate = give(&operator, &order, &args.order).await?;
    Ok(report_fate(fate, format!("order {} stays, {} falls", stays.short(), falls.short())))
}

/// Reads an order's file, or else takes the text for a hash.
fn side(text: &str) -> Result<ForkSide, Failure> {
    if !Path::new(text).is_file() {
        return Ok(ForkSide::Hash(text.to_owned()));
    }
    Ok(ForkSide::Order(Box::new(read(Path::new(text))?.1)))
}
