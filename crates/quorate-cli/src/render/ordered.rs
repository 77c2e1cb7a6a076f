//! The report of a command whose order may have to go further before it takes effect.

use crate::{error::Failure, io::output::Render};
use serde_json::{Value, json};

pub(crate) enum Ordered<T> {
    /// The order awaits signatures or a coordinator. The text describes it and the next step.
    Pending(String),
    Done(T),
}

impl<T: Render> Render for Ordered<T> {
    fn text(&self) -> String {
        match self {
            Self::Pending(text) => text.clone(),
            Self::Done(report) => report.text(),
        }
    }

    fn json(&self) -> Value {
        match self {
            Self::Pending(_) => json!({ "done": false }),
            Self::Done(report) => report.json(),
        }
    }

    fn ends(&self) -> Option<Failure> {
        match self {
            Self::Pending(_) => None,
            Self::Done(report) => report.ends(),
        }
    }
}
