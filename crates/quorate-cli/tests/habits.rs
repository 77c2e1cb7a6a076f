//! What people type out of habit: names for numbers, options in another place, `| head`, full disks.

use std::{
    fs::OpenOptions,
    io::pipe,
    path::Path,
    process::{Command, Output, Stdio},
};

fn quorate(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(args).env("HOME", env!("CARGO_TARGET_TMPDIR")).env_remove("QUORATE_HOME");
    command
}

fn run(args: &[&str]) -> Output {
    quorate(args).output().expect("the program runs")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// An operator's home of a cluster that does not run.
fn operator(dir: &Path) -> String {
    let at = dir.join("c").display().to_string();
    let out = run(&["cluster", "init", "--local", "5", "--threshold", "3", "--dir", &at]);
    assert!(out.status.success(), "{}", text(&out.stderr));
    format!("{at}/operator-1")
}

#[test]
fn names_of_nodes_stand_for_indices() {
    let dir = tempfile::tempdir().unwrap();
    let home = operator(dir.path());
    let check = |committee| {
        let check = ["--home", &home, "cluster", "check", "--threshold", "2", "--committee"];
        run(&[&check[..], &[committee]].concat())
    };
    let by_index = check("1,3,5");
    assert!(by_index.status.success(), "{}", text(&by_index.stderr));
    assert_eq!(text(&check("node-1,3,node-5").stdout), text(&by_index.stdout));

    let unknown = check("node-1,node-7");
    assert_eq!(unknown.status.code(), Some(2));
    let says = text(&unknown.stderr);
    assert!(says.contains("node-7") && says.contains("it has node-1, node-2"), "{says}");
    let homeless = run(&["audit", "tail", "node-1"]);
    assert_eq!(homeless.status.code(), Some(2));
    assert!(text(&homeless.stderr).contains("--home DIR"), "{}", text(&homeless.stderr));
    let large = run(&["audit", "tail", "70000"]);
    assert!(text(&large.stderr).contains("1 to 65535"), "{}", text(&large.stderr));
}

#[test]
fn client_add_names_what_is_missing() {
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path().join("crm").display().to_string();
    let created = text(&run(&["client", "keygen", "--name", "crm", "--dir", &home]).stdout);
    let key = created.lines().next().unwrap().trim_start_matches("crm=");
    for (word, lack) in [
        (format!("{home}/client.card").as_str(), "--home DIR"),
        (format!("{home}/none").as_str(), "/none"),
        (key, "give a name too"),
        ("crm", "give the public key too"),
        ("--card", "no option --card"),
    ] {
        let refused = run(&["client", "add", word]);
        let says = text(&refused.stderr);
        assert!(!refused.status.success() && says.contains(lack), "{says}");
    }
}

#[test]
fn empty_variable_counts_as_none() {
    let dir = tempfile::tempdir().unwrap();
    let home = operator(dir.path());
    let shown = quorate(&["--home", &home, "cluster", "show"]).env("QUORATE_HOME", "").output();
    let shown = shown.expect("the program runs");
    assert!(shown.status.success(), "{}", text(&shown.stderr));
}

#[test]
fn output_into_the_input_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    std::fs::write(&file, "kept").unwrap();
    let path = file.to_str().unwrap();
    for args in [&["encrypt", "--key", "demo", path][..], &["decrypt", path]] {
        let out = OpenOptions::new().append(true).open(&file).unwrap();
        let refused = quorate(args).stdout(out).output().expect("the program runs");
        assert_eq!(refused.status.code(), Some(2));
        let says = text(&refused.stderr);
        assert!(says.contains(&format!("{path} is the input and the output")), "{says}");
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "kept");
    }
}

#[test]
fn misplaced_options_are_told_their_place() {
    for (args, says) in [
        (&["key", "list", "--threshold", "3"][..], "is an option of 'key create', 'key rotate'"),
        (&["--key", "demo", "encrypt"], "'--key' is an option of 'encrypt': say it after that"),
        (&["--threshold", "3", "key", "create", "a"], "option of 'key create': say it after that"),
        (&["cluster", "status", "--allow-absent=1"], "is an option of "),
        (
            &["key", "list", "-n", "3"],
            "'-n' is an option of 'order list', 'audit query', 'audit tail'",
        ),
    ] {
        let out = run(args);
        assert_eq!(out.status.code(), Some(2), "{args:?}");
        assert!(text(&out.stderr).contains(says), "{args:?}: {}", text(&out.stderr));
    }
    let nowhere = run(&["key", "list", "--nonsense"]);
    assert!(!text(&nowhere.stderr).contains("is an option of"), "{}", text(&nowhere.stderr));
}

#[test]
fn removed_options_are_told_the_upgrade() {
    for (args, option) in [
        (&["--strict", "key", "list"][..], "--strict"),
        (&["key", "disable", "a", "--strict"], "--strict"),
        (&["order", "list", "--all-kinds"], "--all-kinds"),
    ] {
        let out = run(args);
        assert_eq!(out.status.code(), Some(2), "{args:?}");
        assert!(text(&out.stderr).contains(&format!("remove '{option}'")), "{}", text(&out.stderr));
    }
}

#[test]
fn familiar_words_name_the_right_command() {
    for (typed, meant) in [
        (&["init"][..], &["found"][..]),
        (&["status"], &["cluster", "status"]),
        (&["share", "rotate"], &["share", "refresh"]),
        (&["key", "delete", "payroll"], &["key", "schedule-deletion"]),
        (&["key", "revoke"], &["key", "ungrant"]),
    ] {
        let out = run(typed);
        assert_eq!(out.status.code(), Some(2), "{typed:?}");
        let tip = format!("'quorate {}'", meant.join(" "));
        assert!(text(&out.stderr).contains(&tip), "{}", text(&out.stderr));
        assert!(run(&[meant, &["--help"]].concat()).status.success(), "{meant:?}");
    }
}

#[test]
fn own_option_without_effect_is_a_usage_error() {
    let home = ["--home", "/nonexistent"];
    for (line, option) in [
        ("sign --key a --namespace git b", "--namespace"),
        ("share refresh a --at-once 3", "--at-once"),
        ("share schedule a --every 1d --end-schedule", "--end-schedule"),
        ("bench --key a --batch 3", "--batch"),
        ("ca list --key a --records dir --store-key b", "--store-key"),
    ] {
        let out = run(&[&Vec::from_iter(line.split(' '))[..], &home].concat());
        let error = text(&out.stderr);
        assert_eq!(out.status.code(), Some(2), "{line}: {error}");
        assert!(error.contains(&format!("{option} has no effect")), "{line}: {error}");
    }
    // Wrappers pass global options to every command.
    let global = run(&[&["encrypt", "--key", "a", "--node", "node-1"][..], &home].concat());
    let error = text(&global.stderr);
    assert!(error.starts_with("warning: --node has no effect"), "{error}");
    assert!(error.contains("no home directory"), "the command goes on: {error}");
    for effective in [
        &["sign", "--key", "a", "--format", "ssh", "--namespace", "git", "b"][..],
        &["share", "refresh", "--all", "--at-once", "3"],
        &["bench", "batch-decrypt", "--key", "a", "--batch", "3"],
    ] {
        let out = run(&[effective, &home].concat());
        assert!(!text(&out.stderr).contains("no effect"), "{}", text(&out.stderr));
    }
}

#[test]
fn who_stops_reading_hears_of_no_error() {
    let dir = tempfile::tempdir().unwrap();
    let home = operator(dir.path());
    for args in [&["--home", &home, "cluster", "show"][..], &["--help"], &["demo"]] {
        let (reader, writer) = pipe().expect("a pipe");
        drop(reader);
        let out = quorate(args).stdout(writer).stderr(Stdio::piped()).output().expect("it runs");
        assert_eq!(text(&out.stderr), "", "{args:?}");
    }
    let (reader, writer) = pipe().expect("a pipe");
    drop(reader);
    let warned = quorate(&["--home", &home, "decrypt", "--node", "1", "/nonexistent"])
        .stderr(writer)
        .status()
        .expect("it runs");
    assert_eq!(warned.code(), Some(1), "a warning that nobody reads ends nothing");
}

#[test]
fn full_disk_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let home = operator(dir.path());
    for args in [&["--home", &home, "cluster", "show"][..], &["--help"], &["demo"]] {
        let full = OpenOptions::new().write(true).open("/dev/full").expect("a full device");
        let out = quorate(args).stdout(full).stderr(Stdio::piped()).output().expect("it runs");
        assert_eq!(out.status.code(), Some(1), "{args:?}");
        assert!(text(&out.stderr).contains("No space left"), "{args:?}: {}", text(&out.stderr));
    }
}
