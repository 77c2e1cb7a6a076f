//! A diagnostic, and the definition of its kind.

use crate::{Advice, Field, Fields, Remedy, template};
use serde_json::{Map, Value, json};

/// The definition of a kind of diagnostic.
#[derive(Debug, PartialEq, Eq)]
pub struct Code {
    /// The stable name, in `snake_case`.
    pub name: &'static str,
    /// The subject, as a fixed word.
    pub subject: &'static str,
    /// The usual severity. Errors are critical.
    pub severity: Severity,
    /// Whether the condition can pass although the caller changes nothing.
    pub is_retryable: bool,
    /// The template of the problem's description.
    pub text: &'static str,
    /// What to do about it.
    pub advice: Advice,
}

/// How urgent a diagnostic is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// One more failure would cause a recoverable outage.
    Notice,
    /// One more failure could cause a permanent loss.
    Warning,
    /// Something is already lost or unavailable.
    Critical,
}

/// A problem of a cluster or of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// The kind of problem.
    pub code: &'static Code,
    /// The severity of this occurrence.
    pub severity: Severity,
    /// What the problem is about.
    pub fields: Fields,
    /// The advice for this occurrence.
    pub advice: Advice,
}

impl Diagnostic {
    /// Creates a diagnostic without fields, with the code's severity and advice.
    #[must_use]
    pub fn new(code: &'static Code) -> Self {
        Self { code, severity: code.severity, fields: Fields::new(), advice: code.advice }
    }

    /// Sets a field.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Into<Field>) -> Self {
        self.fields.insert(name, value.into());
        self
    }

    /// Sets a field if there is a value.
    #[must_use]
    pub fn with_some(mut self, name: &'static str, value: Option<impl Into<Field>>) -> Self {
        self.fields.extend(value.map(|value| (name, value.into())));
        self
    }

    /// Replaces the severity.
    #[must_use]
    pub fn rated(self, severity: Severity) -> Self {
        Self { severity, ..self }
    }

    /// Replaces the advice.
    #[must_use]
    pub fn advising(self, advice: Advice) -> Self {
        Self { advice, ..self }
    }

    /// Returns whether the diagnostic has this code.
    #[must_use]
    pub fn is(&self, code: &Code) -> bool {
        self.code.name == code.name
    }

    /// Returns the first command of the advice.
    #[must_use]
    pub fn remedy(&self) -> Option<Remedy> {
        self.advice.remedy(&self.fields)
    }

    /// Renders the problem as a sentence without its full stop.
    #[must_use]
    pub fn text(&self) -> String {
        template::render(self.code.text, &self.fields)
    }

    /// Renders the advice, which is empty if there is none.
    #[must_use]
    pub fn advice_text(&self) -> String {
        template::render(self.advice.template(), &self.fields)
    }

    /// Returns `code`, `fields`, `retryable` and `remedy`, which findings and errors share in JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        let fields = self.fields.iter().map(|(name, field)| ((*name).to_owned(), field.json()));
        json!({
            "code": self.code.name,
            "fields": fields.collect::<Map<_, _>>(),
            "retryable": self.code.is_retryable,
            "remedy": self.remedy().as_ref().map(Remedy::json),
        })
    }
}

impl Severity {
    /// The severity's name in JSON.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Notice => "notice",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}
