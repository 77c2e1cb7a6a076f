//! Log filters that accept the common names of levels.

/// Levels as `tracing` names them.
const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
/// The names that other programs use for these levels.
const ALIASES: [(&str, &str); 8] = [
    ("warning", "warn"),
    ("err", "error"),
    ("critical", "error"),
    ("fatal", "error"),
    ("notice", "info"),
    ("information", "info"),
    ("verbose", "debug"),
    ("none", "off"),
];

/// Translates a filter's levels into the names of `tracing_subscriber`: `warning` becomes `warn`.
///
/// # Errors
/// A message about the first bare word that is neither a level nor a Quorate module, unless the
/// filter also sets a default level.
pub fn log_filter(text: &str) -> Result<String, String> {
    let parts: Vec<String> = text.split(',').map(|part| translated(part.trim())).collect();
    let is_level = |part: &String| level(part).is_some();
    // A directive with `=` or a span names its target on purpose, and is no misspelt level.
    let mut bare_words = parts.iter().filter(|part| !part.is_empty() && !part.contains(['=', '[']));
    match bare_words.find(|part| !is_level(part) && !part.starts_with("quorate")) {
        // `tracing_subscriber` would take a misspelt level for a module, and log nothing else.
        Some(word) if !parts.iter().any(is_level) => {
            let levels = LEVELS.join(", ");
            Err(format!("{word:?} is no level: write one of {levels}, or MODULE=LEVEL"))
        }
        _ => Ok(parts.join(",")),
    }
}

/// Translates a directive, `LEVEL` or `MODULE=LEVEL`. Leaves other text unchanged.
fn translated(part: &str) -> String {
    // The level follows the last `=`. A span filter such as `[span{id=1}]` has earlier ones.
    match part.rsplit_once('=') {
        Some((module, name)) => {
            let name = level(name.trim()).unwrap_or(name);
            format!("{module}={name}")
        }
        None => level(part).unwrap_or(part).to_owned(),
    }
}

fn level(word: &str) -> Option<&'static str> {
    let is_match = |name: &&str| name.eq_ignore_ascii_case(word);
    let known = LEVELS.into_iter().find(is_match);
    known.or_else(|| ALIASES.iter().find(|(alias, _)| is_match(alias)).map(|(_, name)| *name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_that_are_no_level_are_refused() {
        for (text, filter) in [
            ("info", Some("info")),
            ("warning", Some("warn")),
            ("WARN", Some("warn")),
            ("info,quorate_node=Warning", Some("info,quorate_node=warn")),
            ("info, h2", Some("info,h2")),
            ("quorate_node=debug", Some("quorate_node=debug")),
            ("[span{field=1}]=debug", Some("[span{field=1}]=debug")),
            ("", Some("")),
            ("wran", None),
            ("quorate_node", Some("quorate_node")),
            ("quiet,quorate_node=debug", None),
        ] {
            assert_eq!(log_filter(text).ok().as_deref(), filter, "{text}");
        }
        assert!(log_filter("wran").unwrap_err().contains("\"wran\" is no level"));
    }
}
