//! Holds the libraries, protocols and commands to the listings in `released/`, and the modules of
//! the crates to the tables about them.
//!
//! See "Released interfaces" in CONTRIBUTING.md.

mod bodies;
mod changes;
mod commands;
mod constants;
mod defaults;
mod folders;
mod listing;
mod macros;
mod names;
mod option_defaults;
mod protocols;
mod render;
mod rules;
mod samples;
mod source;
mod values;

use std::{
    collections::BTreeSet,
    env, fs,
    path::{Path, PathBuf},
};

/// The lines of a listing.
type Lines = BTreeSet<String>;

#[test]
fn libraries_keep_their_released_api() {
    let mut source = libraries();
    let api = released("libraries");
    let today = listing::list(&source, &api);
    let mut findings = rules::breaks(&api, &today.lines);
    if !is_release() {
        findings.extend(rules::new_closed_types(&api, &today));
    }

    // Reading the sources takes seconds, so this test also has their defaults and values.
    for (name, program) in crates_with("src/main.rs") {
        source.add_crate(&format!("{name}_main"), &program, &read);
    }
    let listings =
        [("defaults", defaults::list(&source, &today.lines)), ("values", values::list(&source))];
    findings.extend(listings.iter().flat_map(|(name, now)| rules::changes(&released(name), now)));

    assert_none("programs would break, now or when a type grows", &findings);
    extend("libraries", &today.lines);
    // These lines name private items, and follow those that have moved.
    listings.iter().for_each(|(name, now)| replace(name, now));
}

#[test]
fn protocols_keep_their_released_fields_and_calls() {
    let (mut today, mut paths) = (Lines::new(), vec![sources().join("proto")]);
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(entries(&path));
        } else if path.extension().is_some_and(|extension| extension == "proto") {
            today.extend(protocols::list(&read(&path)));
        }
    }
    assert_none("released peers would break", &rules::breaks(&released("protocols"), &today));
    extend("protocols", &today);
}

#[test]
fn programs_keep_their_released_commands_and_options() {
    let folder = env::var_os("QUORATE_BIN").map(PathBuf::from).unwrap_or_else(|| {
        // target/PROFILE/build/PACKAGE/HASH/out/TEST
        let test = env::current_exe().expect("a test has an executable");
        test.ancestors().nth(5).expect("tests run below the target folder").to_owned()
    });
    let run = |words: &[&str]| commands::run(&folder, words);
    let helps: Vec<_> = commands::PROGRAMS.iter().flat_map(|p| commands::helps(p, &run)).collect();
    let (today, defaults) = (commands::list(&helps), option_defaults::list(&helps));
    let mut findings = commands::breaks(&released("commands"), &today, &run);
    findings.extend(option_defaults::breaks(&released("options"), &defaults, &today));
    assert_none("released scripts would break", &findings);
    extend("commands", &today);
    extend("options", &defaults);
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
    for (name, library) in crates_with("src/lib.rs") {
        source.add_crate(&name, &library, &read);
    }
    source
}

/// Returns the name of each crate that has this file, and the file's path.
fn crates_with(file: &str) -> Vec<(String, PathBuf)> {
    let named = |folder: PathBuf| {
        let name = folder.file_name().expect("a folder has a name").to_string_lossy();
        (name.replace('-', "_"), folder.join(file))
    };
    let all = entries(&sources().join("crates")).into_iter().map(named);
    all.filter(|(_, path)| path.exists()).collect()
}

fn assert_none(rule: &str, findings: &[String]) {
    let findings = findings.join("\n");
    assert!(
        findings.is_empty(),
        "{rule} (\"Released interfaces\" in CONTRIBUTING.md):\n{findings}"
    );
}

fn released(listing: &str) -> Lines {
    read(&file(listing)).lines().map(str::to_owned).collect()
}

fn is_release() -> bool {
    env::var_os("QUORATE_RELEASE").is_some()
}

/// At a release, adds today's lines to a listing.
fn extend(listing: &str, today: &Lines) {
    replace(listing, &(&released(listing) | today));
}

/// At a release, writes a listing.
fn replace(listing: &str, lines: &Lines) {
    if is_release() {
        let text: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
        fs::write(file(listing), text).expect("the listing is writable");
    }
}

fn file(listing: &str) -> PathBuf {
    root().join(format!("tests/api/released/{listing}.txt"))
}

/// Returns the checkout whose code is listed: this one, or the one in `QUORATE_SOURCE`.
fn sources() -> PathBuf {
    env::var_os("QUORATE_SOURCE").map_or_else(root, PathBuf::from)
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
