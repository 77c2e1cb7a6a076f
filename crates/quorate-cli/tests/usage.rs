//! Help and usage errors, which need no cluster.

use std::{
    fs::File,
    process::{Command, Output},
};

fn quorate(args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command
        .args(args)
        .env("HOME", env!("CARGO_TARGET_TMPDIR"))
        .env_remove("QUORATE_HOME")
        .output()
        .expect("the program runs")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn help_names_every_command_and_exit_code() {
    let help = text(&quorate(&["--help"]).stdout);
    for word in [
        "demo",
        "dev",
        "cluster",
        "key",
        "order",
        "encrypt",
        "decrypt",
        "derive",
        "sign",
        "verify",
        "who-owns",
        "4 no quorum",
    ] {
        assert!(help.contains(word), "{word}: {help}");
    }
}

#[test]
fn help_groups_commands_and_brief_help_omits_rare_options() {
    let help = |args: &[&str]| text(&quorate(args).stdout);
    let (full, brief) = (help(&["--help"]), help(&["-h"]));
    assert!(full.contains("Commands to set it up:\n  found "), "{full}");
    assert_eq!(full.matches("\n  doctor ").count(), 1, "{full}");
    assert!(brief.contains("found join plan apply doctor\n"), "{brief}");
    let brief = help(&["key", "create", "-h"]);
    for (option, is_shown) in [("--purpose", true), ("--home", true), ("--journal", false)] {
        assert_eq!(brief.contains(option), is_shown, "{option}: {brief}");
    }
    assert!(full.contains("--journal") && !help(&["-h"]).contains("--journal"));
    for args in [&["key", "create", "--help"][..], &["help", "key"], &["dev", "--help"]] {
        let own = help(args);
        assert!(own.contains("--home") && !own.contains("--journal"), "{own}");
        assert!(own.ends_with("`quorate --help` lists all global options.\n"), "{own}");
    }
}

#[test]
fn output_replaces_no_input_and_no_root() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("f");
    std::fs::write(&file, "precious").expect("a file");
    for (line, words) in [
        ("sign --key k f --out f", "is an input"),
        ("sign --key k --out ./f", "is an input"),
        ("ca issue f --key k --issuer other --name a.example --out f", "is an input"),
        ("ca issue other --key k --issuer f --name a.example --out f", "is an input"),
        ("ca root --key k --subject CN=a --out f", "replaces no file"),
        ("key import k --from f --order-out f", "is an input"),
        ("cluster add --node-file f --roster-out f", "is an input"),
        ("cluster replace 1 --node-file f --roster-out f", "is an input"),
        ("cluster coordinator add --coordinator-file f --roster-out f", "is an input"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.args(line.split(' ')).env("QUORATE_HOME", dir.path()).current_dir(&dir);
        let out = command.stdin(File::open(&file).expect("the file")).output().expect("it runs");
        assert!(text(&out.stderr).contains(words), "{line}: {out:?}");
        assert_eq!(out.status.code(), Some(2), "{line}");
    }
    assert_eq!(std::fs::read(&file).expect("the file"), b"precious");
}

#[test]
fn request_without_a_name_suggests_other_usages() {
    let out = quorate(&["csr", "--key", "k", "--subject", "CN=Issuing"]);
    assert!(text(&out.stderr).contains("--usage authority"), "{out:?}");
}

#[test]
fn every_command_parses() {
    use clap::CommandFactory;
    // Two arguments with one id and different types would otherwise panic only when used.
    quorate_cli::args::Cli::command().debug_assert();
    for args in [
        &["audit", "tail", "3"][..],
        &[
            "key",
            "create",
            "a",
            "--purpose=wrap",
            "--no-client",
            "--committee=1,2,3",
            "--threshold=2",
        ],
        &["cluster", "status"],
        &["client", "list"],
        &["bench", "--key", "a"],
        &[
            "derive",
            "--key=a",
            "--key-version=newest",
            "--context",
            "app=ids",
            "--encoding",
            "base64",
        ],
        &["sign", "--key", "a", "--file", "b", "--format", "ssh", "--namespace", "git"],
        &["sign", "--key", "a", "--format", "minisign", "--trusted-comment", "c"],
        &["sign", "--key", "a", "b"],
        &["encrypt", "--key", "a", "b"],
        &["decrypt", "--context", "a=b", "-"],
        &["reencrypt", "--key", "a", "b"],
        &["derive", "--key", "a", "--key-version", "1", "b"],
        &["verify", "--key", "a", "--signature", "s", "--in", "b"],
        &["verify", "--key", "a", "--signature", "s", "b"],
        &["key", "show", "a", "--pem"],
        &[
            "key",
            "schedule-rotation",
            "a",
            "--every",
            "90d",
            "--from",
            "2030-01-01",
            "--times",
            "4",
        ],
        &["key", "schedule-rotation", "a", "--every", "90d", "--from", "30d", "--days", "3660"],
        &["key", "schedule-rotation", "a", "--end"],
        &["bench", "sign", "--key", "a"],
        &["key", "create", "a", "--purpose", "derive", "--client", "b"],
        &["key", "create", "a", "--suite", "frost-ed25519", "--no-client"],
    ] {
        let out = quorate(&[args, &["--home", "/nonexistent"]].concat());
        assert_eq!(out.status.code(), Some(1), "{args:?}: {}", text(&out.stderr));
        assert!(text(&out.stderr).contains("no home directory"), "{}", text(&out.stderr));
    }
}

#[test]
fn wrong_usage_exits_2_with_advice() {
    for (args, says) in [
        (&["encrypt"][..], "--key"),
        (&["cluster", "show"], "--home"),
        (&["cluster", "init", "--threshold", "3", "--dir", "x"], "--local"),
        (&["nonsense"], "unrecognized"),
        (&["derive"], "--key"),
        (&["derive", "--key", "a"], "--key-version N"),
        (&["derive", "--key", "a", "--output", "json", "--encoding", "raw"], "hex or base64"),
        (&["sign"], "--key"),
        (&["sign", "--key", "a", "--format", "pgp"], "raw, der, recoverable, ssh, minisign"),
        (&["verify", "--key", "a"], "--signature"),
        (&["sign", "--key", "a", "b", "--in", "c"], "cannot be used with"),
        (&["key", "show", "a", "--pem", "--raw"], "--raw"),
        (&["key", "create", "a", "--suite", "frost-ed25519", "--purpose", "derive"], "--suite"),
        (&["key", "create", "a", "--purpose", "both"], "decrypt, sign, derive"),
        (&["key", "schedule-rotation", "a"], "--every"),
        (&["key", "schedule-rotation", "a", "--every", "9d", "--end"], "cannot be used with"),
        (&["key", "schedule-rotation", "a", "--end", "--times", "2"], "cannot be used with"),
        (&["key", "schedule-rotation", "a", "--every", "9d", "--from", "soon"], "2027-01-01"),
    ] {
        let out = quorate(args);
        assert_eq!(out.status.code(), Some(2), "{args:?}");
        assert!(text(&out.stderr).contains(says), "{args:?}: {}", text(&out.stderr));
    }
}

#[test]
fn a_cluster_is_laid_out_once_and_checked() {
    let dir = tempfile::tempdir().unwrap();
    let at = dir.path().join("c").display().to_string();
    let init = ["cluster", "init", "--local", "5", "--threshold", "3", "--dir", &at];
    let out = quorate(&init);
    assert_eq!(out.status.code(), Some(0), "{}", text(&out.stderr));
    let again = quorate(&init);
    assert_ne!(again.status.code(), Some(0), "nothing is overwritten");

    let home = format!("{at}/operator-1");
    let show = quorate(&["--home", &home, "--output", "json", "cluster", "show"]);
    let json: serde_json::Value = serde_json::from_slice(&show.stdout).unwrap();
    assert_eq!(json["nodes"].as_array().map(Vec::len), Some(5));
    let check = quorate(&["--home", &home, "cluster", "check"]);
    assert!(text(&check.stdout).contains("provider"), "{}", text(&check.stdout));
    let bad = quorate(&["--home", &home, "cluster", "check", "--threshold", "9"]);
    assert_eq!(bad.status.code(), Some(2));
}

#[test]
fn json_failure_is_one_document_on_stderr() {
    for (args, code) in [
        (&["--output", "json", "--home", "/nowhere", "cluster", "show"][..], 1),
        (&["--output", "json", "key", "show"], 2),
        (&["--output=json", "no-such-command"], 2),
    ] {
        let out = quorate(args);
        assert_eq!((out.status.code(), &out.stdout[..]), (Some(code), &b""[..]), "{args:?}");
        let failure: serde_json::Value = serde_json::from_slice(&out.stderr).expect("JSON");
        let failure = &failure["error"];
        assert_eq!(failure["kind"], if code == 2 { "usage" } else { "failed" });
        assert!(failure["message"].as_str().is_some_and(|m| m.len() > 9), "{failure}");
        assert!(failure["nodes"].is_array() && failure["advice"].is_null(), "{failure}");
    }
}

#[test]
fn help_separates_options_global_options_and_examples() {
    let help = text(&quorate(&["key", "create", "--help"]).stdout);
    let (own, rest) = help.split_once("\nGlobal options:\n").expect("a heading");
    assert!(own.contains("--order-days") && !own.contains("--home"), "{help}");
    let (global, examples) = rest.split_once("\nExamples:\n").expect("examples");
    assert!(global.contains("--home") && !global.contains("--purpose"), "{help}");
    assert!(examples.starts_with("  quorate key create "), "{help}");
    let decrypt = text(&quorate(&["decrypt", "--help"]).stdout);
    assert!(decrypt.contains("Refuse a ciphertext of any other key"), "{decrypt}");
}

#[test]
fn bash_completes_subcommands_and_options() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("script"), quorate(&["completions", "bash"]).stdout).unwrap();
    std::fs::write(dir.path().join("my file"), "").unwrap();
    for (before, typed, expected) in [
        ("key", "rot", "rotate\n"),
        ("sign", "--form", "--format\n"),
        ("--home client key", "rot", "rotate\n"),
        ("encrypt --out", "my", "\n"), // left to bash
    ] {
        let script = format!(
            ". ./script; COMP_WORDS=(quorate {before} {typed}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); \
             _quorate quorate {typed} ${{COMP_WORDS[COMP_CWORD - 1]}}; echo \"${{COMPREPLY[@]}}\""
        );
        let out = Command::new("bash").args(["-c", &script]).current_dir(&dir).output().unwrap();
        assert_eq!(text(&out.stdout), expected, "{}", text(&out.stderr));
    }
}

#[test]
fn other_shells_get_completion_scripts() {
    for shell in ["zsh", "fish", "elvish", "powershell"] {
        let out = quorate(&["completions", shell]);
        assert!(out.status.success() && text(&out.stdout).contains("export-keygen"), "{shell}");
    }
    assert_eq!(quorate(&["completions", "csh"]).status.code(), Some(2));
}

#[test]
fn man_writes_pages_with_examples() {
    let dir = tempfile::tempdir().unwrap();
    let man1 = dir.path().join("man/man1");
    assert!(quorate(&["man", man1.to_str().unwrap()]).status.success());
    let page = std::fs::read_to_string(man1.join("quorate-cluster-operator-add.1")).unwrap();
    assert!(page.contains(".SH EXAMPLES\n.nf\nquorate cluster operator add "), "{page}");
    assert!(page.contains(r"\-\-home") && page.contains("4 no quorum"), "{page}");

    let not_a_directory = quorate(&["man", man1.join("quorate.1").to_str().unwrap()]);
    assert_eq!(not_a_directory.status.code(), Some(1));
    assert!(text(&not_a_directory.stderr).contains("quorate.1: "));
}
