//! Advice, and the commands in it.

use super::{
    field::{Field, Fields, is_plain},
    template,
};
use quorate_types::text::one_line;
use serde_json::{Value, json};
use std::fmt;

/// What to do about a diagnostic, as a template with commands in backticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Advice {
    /// There is nothing to advise.
    None,
    /// An operator can run the first command immediately, once it has no placeholder.
    Run(&'static str),
    /// A person must first decide something, do something else, or go to another machine.
    Manual(&'static str),
}

/// The first command of a diagnostic's advice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remedy {
    /// The command.
    pub command: Command,
    /// Whether a person must supply a value, decide or act before the command runs.
    pub needs_input: bool,
}

/// A program and its arguments. It displays as a line for a POSIX shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command(pub Vec<Argument>);

/// One word of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Argument {
    /// A word that is passed as it is.
    Literal(String),
    /// The name of a value that a person supplies, in capitals.
    Placeholder(String),
}

impl Advice {
    /// Returns the template, which is empty if there is no advice.
    #[must_use]
    pub const fn template(self) -> &'static str {
        match self {
            Self::None => "",
            Self::Run(template) | Self::Manual(template) => template,
        }
    }

    /// Returns every command of the advice.
    #[must_use]
    pub fn commands(self, fields: &Fields) -> Vec<Command> {
        let template = template::select(self.template(), fields);
        let commands = template.split('`').skip(1).step_by(2);
        commands.map(|words| Command::from_template(words, fields)).collect()
    }

    pub(super) fn remedy(self, fields: &Fields) -> Option<Remedy> {
        let command = self.commands(fields).into_iter().next()?;
        let is_complete = command.0.iter().all(|word| matches!(word, Argument::Literal(_)));
        Some(Remedy { command, needs_input: !(is_complete && matches!(self, Self::Run(_))) })
    }
}

impl Remedy {
    pub(super) fn json(&self) -> Value {
        json!({
            "command": self.command.to_string(),
            "argv": self.command.0.iter().map(Argument::as_str).collect::<Vec<_>>(),
            "needs_input": self.needs_input,
        })
    }
}

impl Command {
    /// Splits the template before it inserts fields, so that a value is always one argument.
    pub(super) fn from_template(template: &str, fields: &Fields) -> Self {
        let words = template.split_whitespace().map(|word| Argument::from_word(word, fields));
        Self(words.filter(|word| !word.as_str().is_empty()).collect())
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quote = |word: &str| match is_plain(word) {
            true => word.to_owned(),
            false => format!("'{}'", word.replace('\'', r"'\''")),
        };
        let words: Vec<String> = self.0.iter().map(Argument::as_str).map(quote).collect();
        f.write_str(&words.join(" "))
    }
}

impl Argument {
    /// Returns the word or the placeholder's name, unquoted.
    #[must_use]
    pub fn as_str(&self) -> &str {
        let (Self::Literal(word) | Self::Placeholder(word)) = self;
        word
    }

    fn from_word(word: &str, fields: &Fields) -> Self {
        let Some(name) = word.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) else {
            return match word.starts_with(|c: char| c.is_ascii_uppercase()) {
                true => Self::Placeholder(word.into()),
                false => Self::Literal(word.into()),
            };
        };
        if name.contains('/') {
            return Self::Literal(template::insert(name, fields));
        }
        let value = fields.get(name).map(|field| match field {
            Field::Name(text) | Field::Quoted(text) | Field::Detail(text) => text.clone(),
            Field::Names(names) | Field::Details(names) => names.join(","),
            Field::Number(_) | Field::Time(_) => field.to_string(),
        });
        // A value from another party must neither become an option nor control the terminal.
        let value = value.filter(|text| text.starts_with(|c| c != '-') && one_line(text) == *text);
        value.map_or_else(|| Self::Placeholder(name.to_uppercase()), Self::Literal)
    }
}
