//! `quorate order again`: a new order with the change of a dropped one.

use crate::{
    context::Context,
    error::Failure,
    ordering::{Done, OrderOut, drafter, give, ordering, report_fate},
    render::ordered::Ordered,
};
use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct OrderAgain {
    /// The order, as `cluster status` shows it
    order: String,
    #[command(flatten)]
    out: OrderOut,
}

pub(super) async fn run(cx: &Context, args: &OrderAgain) -> Result<Ordered<Done>, Failure> {
    let operator = cx.up_to_date().await?;
    let found = ordering(&operator).find_waiting(&args.order).await?;
    let [dropped] = &found[..] else { return Err(Failure::usage("name one order of the set")) };
    let order = drafter(&operator, &args.out).redraft(dropped).await?;
    Ok(report_fate(give(&operator, &order, &args.out).await?, "done".into()))
}
