//! Holds the protocols to `protocols.txt`, and the modules of the crates to the tables about them.
//!
//! See "Compatibility" in CONTRIBUTING.md.

mod folders;
mod macros;
mod names;
mod protocols;
mod source;

use std::{
    collections::BTreeSet,
    env, fs,
    path::{Path, PathBuf},
};

/// The lines of a listing.
type Lines = BTreeSet<String>;

#[test]
fn protocols_keep_their_released_fields_and_calls() {
    let (mut today, mut paths) = (Lines::new(), vec![root().join("proto")]);
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(entries(&path));
        } else if path.extension().is_some_and(|extension| extension == "proto") {
            today.extend(protocols::list(&read(&path)));
        }
    }
    let listing = root().join("tests/api/protocols.txt");
    let released: Lines = read(&listing).lines().map(str::to_owned).collect();
    let gone = Vec::from_iter(released.difference(&today));
    assert!(gone.is_empty(), "the last release's callers would break: {gone:#?}");
    if env::var_os("QUORATE_BLESS").is_some() {
        let text: String = today.iter().flat_map(|line| [line, "\n"]).collect();
        fs::write(listing, text).expect("the listing is writable");
    }
}

#[test]
#[ignore = "ci"]
fn folders_import_only_what_their_tables_allow() {
    let (source, mut findings) = (libraries(), Vec::new());
    for table in entries(&root().join("tests/api/folders")) {
        let name = table.file_stem().expect("a file has a name").to_string_lossy();
        let found = folders::check(&source, &name.replace('-', "_"), &read(&table));
        if !found.is_empty() {
            findings.push(format!("crates/{name} disagrees with tests/api/folders/{name}.txt:"));
            findings.extend(found);
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
#[ignore = "ci"]
fn log_filters_follow_modules_to_paths_that_exist() {
    const TABLE: &str = "crates/quorate-host/src/moved_modules.txt";
    let (source, table) = (libraries(), read(&root().join(TABLE)));
    // The SDK's events state the paths that they had in `quorate_client`.
    let stated: Lines = sdk_events().into_iter().filter_map(|(_, target)| target).collect();
    let exists = |row: &str| {
        let new = row.split_once(' ')?.1;
        let (library, module) = new.split_once("::")?;
        let library = library.replace("quorate_client", "quorate_sdk");
        let is_module = folders::modules(&source, *source.crates.get(&library)?).contains(module);
        Some(is_module || stated.iter().any(|target| target.starts_with(new)))
    };
    let rows = table.lines().filter(|row| !row.is_empty() && !row.starts_with('#'));
    let stale: Vec<_> = rows.filter(|row| exists(row) != Some(true)).collect();
    assert!(stale.is_empty(), "these rows of {TABLE} lead to no module: {stale:#?}");
}

/// Applications filter the SDK's events with their own subscribers, by the released name.
#[test]
fn sdk_logs_under_its_released_name() {
    let events = sdk_events();
    assert!(!events.is_empty());
    for (file, target) in events {
        let is_released = target.is_some_and(|target| target.starts_with("quorate_client::"));
        assert!(is_released, "an event in {} needs a target below quorate_client", file.display());
    }
}

/// Returns the file of each log event in the two SDKs, and the target that it states.
fn sdk_events() -> Vec<(PathBuf, Option<String>)> {
    let mut paths =
        ["sdk", "operator"].map(|c| root().join(format!("crates/quorate-{c}/src"))).to_vec();
    let mut events = Vec::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(entries(&path));
            continue;
        }
        let text = read(&path);
        let lines = text.lines().filter(|line| !line.trim_start().starts_with("//"));
        let code: String = lines.flat_map(str::split_whitespace).collect();
        for level in ["trace", "debug", "info", "warn", "error"] {
            for call in code.split(&format!("{level}!(")).skip(1) {
                let target = call.strip_prefix("target:\"").and_then(|rest| rest.split('"').next());
                events.push((path.clone(), target.map(str::to_owned)));
            }
        }
    }
    events
}

fn libraries() -> source::Source {
    let mut source = source::Source::default();
    for folder in entries(&root().join("crates")) {
        let name = folder.file_name().expect("a folder has a name").to_string_lossy();
        let library = folder.join("src/lib.rs");
        if library.exists() {
            source.add_crate(&name.replace('-', "_"), &library, &read);
        }
    }
    source
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn entries(folder: &Path) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(folder).expect("the folder is in the repository");
    entries.map(|entry| entry.expect("the folder is readable").path()).collect()
}
