//! The version and commit that programs print, and the files that must name the same version.

use quorate_tests::{Cluster, binary, json, ok, repository};
use std::{fs, path::Path, process::Command};

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[test]
fn every_file_names_the_same_version() {
    // A file, and the text before each version in it.
    let places = [
        ("Cargo.toml", "\nversion = \""),
        ("clients/python/pyproject.toml", "\nversion = \""),
        ("clients/typescript/package.json", "\"version\": \""),
        ("deploy/helm/quorate-coordinator/Chart.yaml", "\nversion: "),
        ("deploy/helm/quorate-coordinator/Chart.yaml", "\nappVersion: "),
        ("deploy/helm/quorate-gateway/Chart.yaml", "\nversion: "),
        ("deploy/helm/quorate-gateway/Chart.yaml", "\nappVersion: "),
        ("deploy/helm/quorate-kms2/Chart.yaml", "\nversion: "),
        ("deploy/helm/quorate-kms2/Chart.yaml", "\nappVersion: "),
        ("deploy/helm/quorate-node/Chart.yaml", "\nversion: "),
        ("deploy/helm/quorate-node/Chart.yaml", "\nappVersion: "),
        ("deploy/kubernetes/kms2-static-pod.yaml", "/quorate:"),
    ];
    for (file, before) in places {
        let versions = words_after(&read(file), before);
        assert!(!versions.is_empty(), "{file} has no {before:?}");
        assert!(versions.iter().all(|version| version == VERSION), "{file}: {versions:?}");
    }
    assert_eq!(words_after(&read("CHANGELOG.md"), "\n## ")[0], VERSION, "CHANGELOG.md");

    for dependency in read("Cargo.toml").lines().filter(|line| line.contains("path = \"crates/")) {
        assert_eq!(words_after(dependency, "version = \""), [VERSION], "{dependency}");
    }
    for file in ["Cargo.lock", "fuzz/Cargo.lock"] {
        let lock = read(file);
        let ours = lock.split("[[package]]").skip(1).filter(|entry| !entry.contains("\nsource = "));
        for entry in ours.filter(|entry| !entry.contains("name = \"quorate-fuzz\"")) {
            assert_eq!(words_after(entry, "\nversion = \""), [VERSION], "{file}: {entry}");
        }
    }
}

#[test]
fn programs_and_status_name_version_and_commit() {
    let printed = |name: &str| ok(&Command::new(binary(name)).arg("--version").output().unwrap());
    let line = printed("quorate");
    let commit = line.strip_prefix(&format!("quorate {VERSION} (")).expect(&line);
    let commit = commit.strip_suffix(")\n").expect(&line);
    let servers = ["quorate-node", "quorate-coordinator", "quorate-gateway"];
    for name in servers.into_iter().chain(["age-plugin-quorate", "sigstore-kms-quorate"]) {
        assert_eq!(printed(name), format!("{name} {VERSION} ({commit})\n"));
    }

    // Only a copy of the source without git may lack a commit.
    let commit = (commit != "unknown commit").then_some(commit);
    assert!(commit.is_some() || !repository().join(".git").exists());
    let cluster = Cluster::of(3).threshold(2).start();
    let status = json(&cluster.operator(&["--output", "json", "cluster", "status"]));
    assert_eq!((status["software"].as_str(), status["commit"].as_str()), (Some(VERSION), commit));
    let node = &status["nodes"][0];
    assert_eq!((node["version"].as_str(), node["commit"].as_str()), (Some(VERSION), commit));
}

/// A workspace with a library, a program that prints its commit, and a copy of the macro.
const SAMPLE: &str = r#"
    mkdir -p crates/sample/src
    cp -R "$REPOSITORY/crates/quorate-commit" crates
    cp "$REPOSITORY/.gitattributes" .
    echo '$Format:%H$' >.git-archive-commit
    printf '%s\n' '[workspace]' 'members = ["crates/*"]' 'resolver = "3"' '[workspace.lints]' \
        '[workspace.package]' 'version = "1.0.0"' 'edition = "2024"' 'rust-version = "1.100"' \
        'license = "MIT"' 'repository = ""' >Cargo.toml
    printf '%s\n' '[package]' 'name = "sample"' 'edition = "2024"' '[dependencies]' \
        'quorate-commit.path = "../quorate-commit"' >crates/sample/Cargo.toml
    touch crates/sample/src/lib.rs
    echo 'fn main() { let commit: Option<&str> = quorate_commit::commit!();
        print!("{}", commit.unwrap_or("unknown")) }' >crates/sample/src/main.rs
    git init --quiet && git add . && git commit --quiet --message first
"#;

#[test]
#[ignore = "ci"]
fn new_commit_compiles_only_the_program() {
    let top = tempfile::tempdir().unwrap();
    let run = |script: &str| shell(top.path(), script);
    let assert_head = |folder: &str| {
        let printed = run(&format!("cd {folder} && $CARGO run --quiet --offline"));
        assert_eq!(printed, run("git rev-parse HEAD")[..12], "in {folder}");
    };
    let library_time = || {
        fs::metadata(top.path().join("target/debug/libsample.rlib")).unwrap().modified().unwrap()
    };
    run(SAMPLE);
    run("git pack-refs --all && $CARGO build --quiet --offline");
    assert_head(".");
    let compiled = library_time();
    run("git commit --quiet --allow-empty --message second && $CARGO build --quiet --offline");
    assert_head(".");
    assert_eq!(library_time(), compiled);
    assert_eq!(run("QUORATE_COMMIT=0123456789abcdef $CARGO run --quiet --offline"), "0123456789ab");

    run("git worktree add --quiet tree");
    assert_head("tree");
    run("git -C tree commit --quiet --allow-empty --message third && git merge --quiet tree");
    assert_head("tree");

    run("git archive --prefix archive/ HEAD | tar -x");
    assert_head("archive");
    // Without the archive's file, the copy must not take the commit of the repository around it.
    let copied = "cd archive && rm .git-archive-commit && $CARGO run --quiet --offline";
    assert_eq!(run(copied), "unknown");
}

/// Runs a script without the user's settings for git and for this build, and returns its output.
fn shell(folder: &Path, script: &str) -> String {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(folder);
    shell.env("CARGO", env!("CARGO")).env("REPOSITORY", repository());
    shell.env("CARGO_TARGET_DIR", "target").env_remove("QUORATE_COMMIT");
    shell.env("GIT_CONFIG_GLOBAL", "/dev/null").env_remove("GIT_DIR").env_remove("GIT_INDEX_FILE");
    for name in ["AUTHOR_NAME", "AUTHOR_EMAIL", "COMMITTER_NAME", "COMMITTER_EMAIL"] {
        shell.env(format!("GIT_{name}"), "test");
    }
    ok(&shell.output().expect("sh runs"))
}

fn read(file: &str) -> String {
    fs::read_to_string(repository().join(file)).expect("the file is in the repository")
}

fn words_after(text: &str, before: &str) -> Vec<String> {
    let word = |rest: &str| rest.chars().take_while(|c| !c.is_whitespace() && *c != '"').collect();
    text.split(before).skip(1).map(word).collect()
}
