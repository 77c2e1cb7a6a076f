//! Diagnostics: findings and errors as data, with a stable code, typed fields and a remedy.
//!
//! Programs decide on the code and the fields. Text is rendered last, from templates:
//!
//! | in a template | is rendered as |
//! | --- | --- |
//! | `{key}` | the field `key`, or the placeholder `KEY` if the diagnostic has none |
//! | `{#keys}` | the length of a list |
//! | `{*nodes}` | a whole list, of which text otherwise shows the first five |
//! | `{+keys}` | the first five of a list, `and 4 more` |
//! | `{@keys}` | a list of keys with its noun: `key a`, `keys a, b`, or `9 keys (a, b, …)` |
//! | `{keys/is/are}` | the first form for one element or the number 1, and otherwise the second |
//! | `[ at {time}]` | the part, or nothing if one of its fields is absent |
//! | `''` | a backtick that begins or ends no command |
//! | a command in backticks | the command, quoted for a shell. Words in capitals are placeholders |
//!
//! None of this crate's items is a stable interface.

#[doc(hidden)]
pub mod codes;
#[doc(hidden)]
mod diagnostic;
#[doc(hidden)]
mod field;
#[doc(hidden)]
mod remedy;
/// Not a stable interface.
#[doc(hidden)]
pub mod rules;
mod template;

#[doc(hidden)]
pub use self::{
    diagnostic::{Code, Diagnostic, Severity},
    field::{Field, Fields},
    remedy::{Advice, Argument, Command, Remedy},
};
