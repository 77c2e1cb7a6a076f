//! What the page can ask the viewer to sign. Checks, texts and signing are those of the commands.

use crate::{
    commands::{
        freeze,
        order::{approve, veto, waiting},
    },
    context::Context,
    error::Failure,
    io::output::{Render, Report},
    ordering::ordering,
    render,
    time::seconds,
};
use quorate_board::{freeze::MAX_LONE_FREEZE, notice::Remark};
use quorate_client::{
    Operator,
    board::{FreezeTarget, Inbox, Pending},
    ordering::Review,
};
use quorate_types::{Hash, KeyName};
use std::{sync::Arc, time::Duration};

/// A request of the page. An order is only named there, and is then read from the nodes.
pub(super) enum Act {
    Approve {
        id: String,
    },
    Reject {
        id: String,
        reason: Remark,
    },
    Veto {
        order: Hash,
        reason: Remark,
    },
    /// `life` is in seconds.
    Freeze {
        subject: Subject,
        reason: Remark,
        life: u32,
    },
}

pub(super) enum Subject {
    Everything,
    Key(KeyName),
    Client(String),
}

/// Exactly what will be signed. Nothing is looked up again after the question.
pub(super) enum Draft {
    Approve(Box<Pending>, Box<Review>),
    Reject(Box<Pending>, Remark),
    Veto(Hash, Remark),
    Freeze(FreezeTarget, Remark, u32),
}

impl Act {
    pub(super) fn parse(parameter: impl Fn(&str) -> Option<String>) -> Result<Self, Failure> {
        let given = |name: &str| {
            let text = parameter(name).map(|text| text.trim().to_owned()).filter(|t| !t.is_empty());
            text.ok_or_else(|| Failure::usage(format!("the {name} is missing")))
        };
        let reason = || Remark::new(&given("reason")?).map_err(Failure::usage);
        match given("act")?.as_str() {
            "approve" => Ok(Self::Approve { id: given("id")? }),
            "reject" => Ok(Self::Reject { id: given("id")?, reason: reason()? }),
            "veto" => {
                let order = waiting::whole_hash(&given("id")?);
                let order = order.ok_or_else(|| Failure::usage("give the order's whole hash"))?;
                Ok(Self::Veto { order, reason: reason()? })
            }
            "freeze" => {
                let subject = match given("target")?.as_str() {
                    "all" => Subject::Everything,
                    "key" => Subject::Key(KeyName::new(given("name")?).map_err(Failure::usage)?),
                    "client" => Subject::Client(given("name")?),
                    _ => return Err(Failure::usage("the target must be key, client or all")),
                };
                let life = seconds(&given("duration")?).map_err(Failure::usage)?;
                if u64::from(life) * 1000 > MAX_LONE_FREEZE {
                    return Err(Failure::usage("one operator freezes for three days at most"));
                }
                Ok(Self::Freeze { subject, reason: reason()?, life })
            }
            _ => Err(Failure::usage("the console can approve, reject, veto and freeze")),
        }
    }

    /// Returns what would be signed, with the lines that its signer must read.
    pub(super) async fn draft(
        self,
        operator: &Arc<Operator>,
    ) -> Result<(Draft, Vec<String>), Failure> {
        match self {
            Self::Approve { id } => {
                let pending = Inbox::new(operator).find(&id).await?;
                let (review, lines) = approve::read(ordering(operator), &pending).await?;
                Ok((
                    Draft::Approve(Box::new(pending), review),
                    [vec!["APPROVE".into()], lines].concat(),
                ))
            }
            Self::Reject { id, reason } => {
                let pending = Inbox::new(operator).find(&id).await?;
                let title = render::inbox::title(&pending, &operator.cluster());
                let lines = vec![format!("REJECT {}  {title}", pending.short_id()), why(&reason)];
                Ok((Draft::Reject(Box::new(pending), reason), lines))
            }
            Self::Veto { order, reason } => {
                // A veto only stops something, so a failed look-up must not prevent it.
                let list =
                    Box::pin(waiting::List::read(operator, |own| own.order == order)).await.ok();
                let content = list.and_then(|list| Some(list.content(list.state.order(&order)?)));
                let content =
                    content.unwrap_or_else(|| vec!["no node shows this order now".into()]);
                let lines =
                    [vec![format!("VETO of order {order}"), why(&reason)], content].concat();
                Ok((Draft::Veto(order, reason), lines))
            }
            Self::Freeze { subject, reason, life } => {
                let (target, name) = match subject {
                    Subject::Everything => (FreezeTarget::Everything, None),
                    Subject::Key(name) => (freeze::key_target(operator, &name, false).await?, None),
                    Subject::Client(text) => {
                        (freeze::client_target(operator, &text).await?, Some(text))
                    }
                };
                let mut lines = vec![format!("FREEZE {target}")];
                lines.extend(name.map(|name| format!("  given as      {name}")));
                lines.push(why(&reason));
                lines.push(format!("  lasts         {}, from now", render::span(life)));
                if operator.cluster().roster().quorum > 1 {
                    lines.push("  with a quorum's signatures, until it is lifted".into());
                }
                Ok((Draft::Freeze(target, reason, life), lines))
            }
        }
    }
}

fn why(reason: &Remark) -> String {
    format!("  reason        {}", reason.as_str())
}

impl Draft {
    pub(super) async fn sign(
        self,
        cx: &Context,
        operator: &Arc<Operator>,
    ) -> Result<Report, Failure> {
        match self {
            Self::Approve(pending, review) => {
                approve::carry_on(cx, ordering(operator), &pending, review).await
            }
            Self::Reject(pending, reason) => {
                approve::sign_rejection(operator, &pending, reason.as_str()).await
            }
            Self::Veto(order, reason) => {
                let veto =
                    veto::sign_veto(operator, Some(order), reason.as_str(), veto::ORDER_VETO);
                Ok(veto.await?.report())
            }
            Self::Freeze(target, reason, life) => {
                let life = Duration::from_secs(life.into());
                Ok(freeze::sign(operator, target, reason.as_str(), life).await?.report())
            }
        }
    }
}
