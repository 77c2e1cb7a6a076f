//! Lays out the rows of a before-and-after, whose words come from `quorate_control::rows`.

use crate::io::output::{terminal_width, wrapped};
pub(crate) use quorate_control::rows::{Row, changes, rows};
use serde_json::Value;

/// Lists rows on their own, as a plan does.
pub(crate) fn lines(rows: &[Row]) -> Vec<String> {
    let mut lines = table(rows, "", 9);
    let waits = rows.iter().any(|row| row.wait > 0);
    lines.extend(waits.then(|| "what is not marked WAITS acts at once".into()));
    lines
}

/// Lists rows among the fields of an order.
pub(crate) fn fields(rows: &[Row]) -> Vec<String> {
    table(rows, "  ", 14)
}

pub(crate) fn json(rows: &[Row]) -> Value {
    rows.iter().map(Row::json).collect()
}

fn table(rows: &[Row], indent: &str, label: usize) -> Vec<String> {
    let (mut lines, mut stage) = (Vec::new(), 0);
    let width = terminal_width().max(60) - indent.len() - label;
    for row in rows {
        if std::mem::replace(&mut stage, row.stage) < row.stage {
            lines.push(format!("{indent}then, once all that is in effect:"));
        }
        let mut verb = row.verb;
        for part in row.text().lines().flat_map(|line| wrapped(line, width)) {
            lines.push(format!("{indent}{:<label$}{part}", std::mem::take(&mut verb)));
        }
    }
    lines
}
