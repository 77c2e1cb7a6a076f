//! Says what a slow step does, and whom it may wait for. Unlike a progress line, it reaches a log too.

use crate::{io::output::Progress, timing::RENEWAL_QUIET};
use quorate_client::Operator;
use std::future::pending;
use tokio::time::sleep;

/// Awaits a step. If it is slow, names it once, and then the nodes that do not answer.
pub(super) fn told<'a, T>(
    operator: &'a Operator,
    doing: &'a str,
    step: impl Future<Output = T> + 'a,
) -> impl Future<Output = T> + 'a {
    let step = Box::pin(step);
    async move {
        tokio::select! {
            biased;
            result = step => result,
            result = Box::pin(comment(operator, doing)) => result,
        }
    }
}

/// Never returns.
async fn comment<T>(operator: &Operator, doing: &str) -> T {
    sleep(RENEWAL_QUIET).await;
    say(&format!("still {doing}"));
    // It is only advice, so a coordinator's word does.
    match operator.status().await {
        Ok(status) => {
            let silent = status.nodes.iter().filter(|node| !node.reachable);
            let silent: Vec<&str> = silent.map(|node| node.name.as_str()).collect();
            if !silent.is_empty() {
                say(&format!("  no answer from {}", silent.join(", ")));
            }
        }
        Err(error) => say(&format!("  {error}")),
    }
    pending().await
}

fn say(line: &str) {
    // This erases the step's progress line, which returns with its next update.
    Progress::new().show("");
    eprintln!("{line}");
}
