//! The released form of a command's result.

pub use crate::io::output::{Output, Progress, count, table, tell};

use crate::{failure::Failure, io::output as own};
use serde_json::Value;

#[derive(Debug, Default)]
pub struct Report {
    pub text: String,
    pub json: Value,
    pub ends: Option<Failure>,
}

impl Report {
    pub fn new(text: impl Into<String>, json: Value) -> Self {
        Self { text: text.into(), json, ends: None }
    }

    #[must_use]
    pub fn ending(self, ends: Option<Failure>) -> Self {
        Self { ends, ..self }
    }

    pub fn print(&self, output: Output) -> std::io::Result<()> {
        own::Report::new(&self.text, self.json.clone()).print(output)
    }
}

impl From<own::Report> for Report {
    fn from(own::Report { text, json, ends }: own::Report) -> Self {
        Self { text, json, ends: ends.map(Into::into) }
    }
}

pub(super) fn report(facts: impl own::Render) -> Report {
    facts.report().into()
}
