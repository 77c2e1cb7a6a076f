//! The reference names every setting and metric of the programs, and no others.

use crate::deployment::page;
use quorate_tests::{Cluster, binary};
use std::{
    collections::BTreeSet,
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::Path,
    process::Command,
};

/// The text of `docs/reference/settings.md` between this heading and the next one.
fn section(heading: &str) -> String {
    let text = page("reference/settings");
    let (_, after) = text.split_once(&format!("## {heading}\n")).expect("the heading is there");
    after.split("\n## ").next().unwrap_or_default().to_owned()
}

/// What the first column of the section's tables names, without labels.
fn first_column(section: &str) -> BTreeSet<String> {
    let rows = section.lines().filter_map(|line| line.strip_prefix("| `"));
    rows.filter_map(|row| row.split(['`', '{']).next()).map(str::to_owned).collect()
}

/// The settings in the annotated configuration that a program prints, also those that are commented out.
fn settings(program: &str) -> BTreeSet<String> {
    let output = Command::new(binary(program)).arg("config").output().expect("the program runs");
    let text = String::from_utf8(output.stdout).expect("the configuration is text");
    let names = text.lines().filter_map(|line| line.trim_start_matches("# ").split_once(" = "));
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_lowercase() || c == '_');
    names.map(|(name, _)| name.to_owned()).filter(|name| is_name(name)).collect()
}

#[test]
fn reference_names_every_setting() {
    assert_eq!(first_column(&section("Settings of a node")), settings("quorate-node"));
    assert_eq!(
        first_column(&section("Settings of a coordinator")),
        settings("quorate-coordinator")
    );
}

#[test]
fn reference_names_every_metric() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    let _ = cluster.stop(1);
    let _ = cluster.stop_coordinator();
    let node = serve_metrics(&cluster.home("node-1").join("node.toml"), "metrics_listen");
    let coordinator =
        serve_metrics(&cluster.home("coordinator").join("coordinator.toml"), "metrics");
    cluster.start_node(1);
    cluster.start_coordinator();
    cluster.wait_until_serving();
    // Counters of calls appear with the first call. Without node 3, node 1 must answer.
    cluster.key("demo");
    cluster.kill(3);
    assert_eq!(cluster.decrypt(&cluster.encrypt("demo", b"secret")).stdout, b"secret");

    let mut served = metrics(&node);
    served.extend(metrics(&coordinator));
    assert_eq!(first_column(&page("reference/metrics")), served);
}

/// Sets a free address for metrics in a configuration, and returns it.
fn serve_metrics(config: &Path, setting: &str) -> String {
    let address = quorate_tests::reserved_address().to_string();
    let text = fs::read_to_string(config).expect("the home has a configuration");
    fs::write(config, format!("{setting} = \"{address}\"\n{text}")).expect("it can be written");
    address
}

/// The names of all metrics that a program serves at this address. Counters have the suffix of their samples.
fn metrics(address: &str) -> BTreeSet<String> {
    let mut stream = TcpStream::connect(address).expect("metrics are served");
    let request = format!("GET /metrics HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("the request is sent");
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("the answer is text");
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    types
        .map(|(name, kind)| match kind {
            "counter" => format!("{name}_total"),
            _ => name.to_owned(),
        })
        .collect()
}
