//! Production code decides on types, and never on the text of a message. The search goes by the
//! usual names of such values, so it catches a habit and proves nothing.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The files that may read such text.
const EXEMPT: &[&str] = &[
    // The adapter for earlier servers, in each language.
    "quorate-rpc/src/reason.rs",
    "quorate/_reasons.py",
    // The released `Error` carries some of the SDK's own causes only as text.
    "quorate-sdk/src/error/released.rs",
    // serde, toml, Vault and PostgreSQL's driver report these errors only as text.
    "quorate-control/src/desired/source.rs",
    "quorate-gateway/src/api/json.rs",
    "quorate-gateway/src/base/json.rs",
    "quorate-gateway/src/config.rs",
    "quorate-gateway/src/transit/old/server.rs",
    "quorate-records/src/database.rs",
    // The reason of a request for approval begins with its caller's label.
    "quorate-gateway/src/api/approvals.rs",
    // The detail of an answer is bytes.
    "quorate-sdk/src/request/release.rs",
];

const TEXTS: &str = "message message() reason detail error error.to_string() str(error) cause why \
                     .mend finding.text .text()";
const SEARCHES: &str = ".contains( .starts_with( .ends_with( .strip_prefix( .strip_suffix( .split(\" \
                        .split_once( .startswith( .endswith( .partition( ==\" !=\"";

/// Returns the searches in messages that a source file has before its tests.
fn searches(source: &str) -> Vec<String> {
    let production = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let code: String = production.split_whitespace().collect();
    let mut found = Vec::new();
    for text in TEXTS.split(' ') {
        for (at, _) in code.match_indices(text) {
            let mut searches = SEARCHES.split(' ');
            let search = searches.find(|search| code[at + text.len()..].starts_with(search));
            let in_python = ["\"in", "\"notin"].into_iter().find(|is| code[..at].ends_with(is));
            found.extend(search.or(in_python).map(|search| format!("{text} {search}")));
        }
    }
    found
}

fn sources(path: PathBuf) -> Vec<PathBuf> {
    match fs::read_dir(&path) {
        _ if path.file_stem().is_some_and(|name| name == "tests") => Vec::new(),
        Ok(entries) => entries.flatten().flat_map(|entry| sources(entry.path())).collect(),
        Err(_) if path.extension().is_some_and(|kind| kind == "rs" || kind == "py") => vec![path],
        Err(_) => Vec::new(),
    }
}

#[test]
fn only_adapters_read_message_text() {
    assert_eq!(searches("if fault\n    .message\n    .contains(WAIT) {").len(), 1);
    assert_eq!(searches("if \"frozen\" in str(error):").len(), 1);
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let files = ["crates", "clients/python/src"].map(|dir| sources(root.join(dir))).concat();
    let (mut offenders, mut unused) = (Vec::new(), EXEMPT.to_vec());
    for file in files {
        let found = searches(&fs::read_to_string(&file).unwrap());
        match unused.iter().position(|exempt| file.ends_with(exempt)) {
            _ if found.is_empty() => {}
            Some(at) => _ = unused.remove(at),
            None => offenders.push(format!("{}: {found:?}", file.display())),
        }
    }
    assert!(offenders.is_empty(), "give these causes a type: {offenders:#?}");
    assert!(unused.is_empty(), "these need no exemption: {unused:?}");
}
