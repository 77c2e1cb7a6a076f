//! The exit codes by which a supervisor decides against a restart. `tests/gateways` runs the doors.

use std::process::{Command, Output};

fn gateway(args: &[&str]) -> Output {
    let mut program = Command::new(env!("CARGO_BIN_EXE_quorate-gateway"));
    program.args(args).output().expect("the gateway runs")
}

#[test]
fn unknown_door_exits_with_64() {
    assert_eq!(gateway(&["trapdoor"]).status.code(), Some(64));
}

#[test]
fn missing_configuration_is_named_with_exit_78() {
    let output = gateway(&["run", "--config", "/nowhere/gateway.toml"]);
    assert_eq!(output.status.code(), Some(78));
    assert!(String::from_utf8_lossy(&output.stderr).contains("/nowhere/gateway.toml"));
}

#[test]
fn removed_option_is_told_the_upgrade() {
    let refused = gateway(&["transit", "--strict-tokens"]);
    assert_eq!(refused.status.code(), Some(64));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("remove '--strict-tokens'"));
}
