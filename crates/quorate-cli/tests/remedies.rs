//! The commands that findings and the remarks of a plan advise.

use quorate_control::{
    diagnostic::{Argument, Field, Fields},
    findings::codes::{catalogue, plan_catalogue},
};
use quorate_crypto::IdentityKey;
use std::{collections::BTreeSet, process::Command};

#[test]
#[ignore = "ci"]
fn every_advised_command_parses() {
    let mut lines = BTreeSet::new();
    for entry in catalogue().chain(plan_catalogue()) {
        for advice in entry.alternatives.iter().chain([&entry.code.advice]) {
            for holder in ["client", "group"] {
                let commands = advice.commands(&fields(holder));
                lines.extend(commands.iter().map(|c| c.0.iter().map(value).collect::<Vec<_>>()));
            }
        }
    }
    lines.retain(|line| line[0] == "quorate");
    assert!(lines.len() > 50);
    // Without a home, a command that parses fails later, and with another code.
    let empty = tempfile::tempdir().unwrap();
    std::fs::write(empty.path().join("cluster.toml"), "").unwrap();
    let refused = lines.iter().filter_map(|line| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.args(&line[1..]).current_dir(&empty).env("QUORATE_HOME", empty.path());
        let output = command.output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        (output.status.code() == Some(2)).then(|| format!("{}: {error}", line.join(" ")))
    });
    let refused: String = refused.collect();
    assert!(refused.is_empty(), "{refused}");
}

fn fields(holder: &'static str) -> Fields {
    let ids = ["id", "resumable", "vetoable", "kept", "refused"].map(|id| (id, "0123456789abcdef"));
    let names = [(holder, "app"), ("key", "k"), ("prefix", "p/"), ("kind", "key"), ("target", "k")];
    let numbers = [
        "name",
        "node",
        "nodes",
        "version",
        "quota",
        "allow_absent",
        "needed",
        "threshold",
        "fragile",
        "concentrated",
    ];
    let texts = ids.into_iter().chain(names).map(|(name, value)| (name, Field::from(value)));
    texts.chain(numbers.map(|name| (name, Field::Number(1)))).collect()
}

fn value(argument: &Argument) -> String {
    match (argument, argument.as_str()) {
        (Argument::Literal(word), _) => word.clone(),
        (_, "NAME=KEY") => format!("ada={}", IdentityKey::from_seed(&[1; 32]).public()),
        (_, "PURPOSE") => "wrap".into(),
        (_, "DURATION" | "EVERY") => "30d".into(),
        (_, "K" | "N" | "NODE" | "NODES") => "2".into(),
        (_, other) => other.to_lowercase(),
    }
}
