//! Shows on small sources that changed defaults and values are found, and that harmless changes pass.

use crate::{Lines, commands, defaults, listing, option_defaults, rules, source::Source, values};
use std::path::Path;

fn list(text: &str) -> Lines {
    let mut source = Source::default();
    source.add_crate("a", Path::new("src/lib.rs"), &|_| text.to_owned());
    let public = listing::list(&source, &Lines::new()).lines;
    &defaults::list(&source, &public) | &values::list(&source)
}

/// Returns the findings after a fragment of a source is replaced.
#[track_caller]
fn findings(source: &str, (old, new): (&str, &str)) -> String {
    assert!(source.contains(old) && !list(source).is_empty());
    rules::changes(&list(source), &list(&source.replace(old, new))).join("\n")
}

#[track_caller]
fn assert_found(source: &str, change: (&str, &str), finding: &str) {
    let found = findings(source, change);
    assert!(found.contains(finding), "expected `{finding}`, found `{found}`");
}

fn help_findings(before: &str, after: &str) -> Vec<String> {
    let [before, after] = [before, after].map(|help| [("q".to_owned(), help.to_owned())]);
    let (released, today) = (option_defaults::list(&before), option_defaults::list(&after));
    assert!(!released.is_empty());
    option_defaults::breaks(&released, &today, &commands::list(&after))
}

/// The change of `key rotate` between 0.1.2 and 0.1.3.
#[test]
fn inherited_allow_absent_is_found() {
    let help = |default| format!("      --allow-absent <K>\n          Number of nodes{default}\n");
    assert_eq!(
        help_findings(&help("\n\n          [default: 0]"), &help(" (default: as the newest)")),
        ["gone: q --allow-absent defaults to 0\n now: q --allow-absent defaults to as the newest"]
    );
    let field = "#[arg(long, default_value_t = 0, value_name = \"K\")] allow_absent: u16";
    assert_found(
        &format!("#[derive(Args)] struct NewVersion {{ {field} }}"),
        (field, "#[command(flatten)] allow_absent: VersionAbsences"),
        "gone: a::NewVersion allow_absent defaults to 0",
    );
}

#[test]
fn each_wording_of_a_default_is_read() {
    let help = "Arguments:\n  [FILE]  Input (default or -: stdin)\n\nOptions:
  -l, --listen <AT>  Address [default: [::]:1]
      --client <C>   Who (repeat; default: all
                     known ones)
      --hash <H>     sha1 or sha256 (default)
      --since <T>    A time; UTC by default\n\nThe default: none\n";
    let lines = option_defaults::list(&[("q".to_owned(), help.to_owned())]);
    let expected = [
        "q --client defaults to all known ones",
        "q --hash defaults to sha256",
        "q --listen defaults to [::]:1",
        "q --since defaults to UTC by default",
        "q FILE defaults to stdin",
    ];
    assert_eq!(Vec::from_iter(&lines), expected);
    assert_eq!(help_findings(help, &help.replace("stdin", "none")).len(), 1);
    assert!(help_findings(help, &help.replace("Who", "The client")).is_empty());
    assert!(help_findings(help, &help.replace("      --hash <H> ", "")).is_empty());
}

#[test]
fn defaults_that_the_code_supplies_are_found() {
    let source = "const DAYS: u32 = 3 * 30;
        #[derive(Args)] struct Issue { days: Option<u32>, hash: Option<Hash> }
        pub struct ClientBuilder { timeout: Option<u64> }
        impl ClientBuilder { pub fn open(self) { call(self.timeout.unwrap_or(10)) } }
        fn run(args: &Issue) {
            let days = args.days.or(file.days).unwrap_or(DAYS);
            let hash = match args.hash { Some(hash) => hash, None => Hash::Sha256 };
        }";
    assert_found(source, ("3 * 30", "30"), "gone: a::run without days takes 90");
    assert_found(source, ("Sha256", "Sha512"), "gone: a::run without hash takes Hash::Sha256");
    assert_found(source, ("(10)", "(5)"), "gone: a::ClientBuilder::open without timeout takes 10");
    assert_eq!(findings(source, ("3 * 30", "90")), "");
    assert_eq!(findings(source, ("fn run", "fn issue")), "");
}

#[test]
fn defaults_of_settings_and_types_are_found() {
    let source = "#[derive(Deserialize)] struct Config { #[serde(default = \"drain\")] drain: u64 }
        fn drain() -> u64 { 10 }
        #[derive(Default)] pub enum Log { #[default] Text, Json }
        pub struct Query { pub wait: Duration }
        impl Default for Query { fn default() -> Self { Self { wait: Duration::from_secs(2) } } }
        #[derive(Default)] pub struct Options { pub keep: bool }
        pub mod limits { pub const MAX: usize = 1 << 4; }";
    assert_found(source, ("10", "20"), "gone: a::Config drain defaults to 10");
    assert_found(source, ("#[default] Text,", "Text, #[default]"), "gone: a::Log defaults to Text");
    assert_found(source, ("secs(2)", "secs(3)"), "gone: a::Query wait defaults to 2000 ms");
    assert_found(source, ("<< 4", "<< 3"), "gone: a::MAX is 16");
    assert_eq!(findings(source, ("secs(2)", "millis(2_000)")), "");

    let derived = "#[derive(Default)] pub struct Options { pub keep: bool }";
    let written = |value| {
        format!(
            "pub struct Options {{ pub keep: bool }}
             impl Default for Options {{ fn default() -> Self {{ Self {{ keep: {value} }} }} }}"
        )
    };
    assert_eq!(findings(source, (derived, &written(false))), "");
    assert_found(source, (derived, &written(true)), "gone: a::Options keep defaults to false");
}

#[test]
fn changed_values_are_found() {
    let source = r#"enum Verb { Set, End }
        impl Verb { fn word(self) -> &'static str { match self { Self::Set => "sets", Self::End => "ends" } } }
        const KINDS: [(u8, &str); 1] = [(2, "usage")];
        fn alive() -> Event { Event::notice("heartbeat", fields) }
        static FROZEN: Code = Code { name: "frozen" };
        #[derive(Serialize)] #[serde(rename_all = "lowercase")] enum Role { Client }
        fn row() -> Value { json!({ "rows": [{ "state": if up { "up" } else { "down" } }] }) }"#;
    let swapped = (r#""sets", Self::End => "ends""#, r#""ends", Self::End => "sets""#);
    assert_found(source, swapped, r#"gone: a::Verb::word "sets" for Set"#);
    assert_found(source, ("\"frozen\"", "\"halted\""), r#"gone: a::FROZEN name: "frozen""#);
    assert_found(source, ("lowercase", "UPPERCASE"), "gone: a::Role serializes Client");
    assert_found(source, ("down", "away"), r#"gone: a::row state: "down""#);
    assert_found(source, ("usage", "misuse"), r#"gone: a::KINDS row: "usage""#);
    assert_found(source, ("heartbeat", "pulse"), r#"gone: a::alive class: "heartbeat""#);
    assert_eq!(findings(source, ("Verb", "Change")), "");

    let more = (r#"=> "ends""#, r#"=> "ends", Self::Keep => "keeps""#);
    assert_found(source, more, "grown: a::Verb::word gains keeps");
    assert_eq!(findings(&format!("#[non_exhaustive] {source}"), more), "");
}

#[test]
fn new_item_hides_no_changed_value() {
    let source = "pub const MAX: u8 = 16;";
    assert_found(source, ("16;", "8; pub const OTHER: u8 = 16;"), "gone: a::MAX is 16");
}
