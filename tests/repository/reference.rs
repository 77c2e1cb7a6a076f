//! The reference has every setting and metric of the programs, with its default or type, and no others.
//! With `QUORATE_BLESS=1`, these tests write the tables of nodes and coordinators.

use crate::installation::deployment::page;
use quorate_tests::{Cluster, binary, repository};
use std::{
    collections::{BTreeMap, BTreeSet},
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

/// The first two cells of each row that begins with code: the name without labels, and its default or type.
fn rows(text: &str) -> BTreeMap<String, String> {
    let row = |line: &str| {
        let mut cells = line.strip_prefix("| `")?.split(" | ");
        Some((cells.next()?.split(['`', '{']).next()?.to_owned(), cells.next()?.to_owned()))
    };
    text.lines().filter_map(row).collect()
}

/// The settings in the annotated configuration that a program prints. Those in comments have no default.
fn settings(program: &str) -> BTreeMap<String, String> {
    let output = Command::new(binary(program)).arg("config").output().expect("the program runs");
    let text = String::from_utf8(output.stdout).expect("the configuration is text");
    let setting = |line: &str| {
        let (name, value) = line.trim_start_matches("# ").split_once(" = ")?;
        let default = if line.starts_with('#') { "–" } else { value };
        let is_name = name.chars().all(|c| c.is_ascii_lowercase() || c == '_');
        is_name.then(|| (name.to_owned(), default.to_owned()))
    };
    text.lines().filter_map(setting).collect()
}

/// The settings of a section, with their defaults as TOML.
fn documented(heading: &str) -> BTreeMap<String, String> {
    let plain = |(name, default): (String, String)| (name, default.replace(['`', ','], ""));
    rows(&section(heading)).into_iter().map(plain).collect()
}

/// Returns a table with exactly the stated names and second cells. Rows keep their places and
/// descriptions, and new ones come last without a description.
fn generated(table: &str, mut stated: BTreeMap<String, String>) -> String {
    let mut text = String::new();
    for line in table.split_inclusive('\n') {
        let Some((name, old)) = rows(line).pop_first() else {
            text += line;
            continue;
        };
        if let Some(new) = stated.remove(&name) {
            text += &line.replacen(&format!(" | {old} | "), &format!(" | {new} | "), 1);
        }
    }
    stated.iter().fold(text, |text, (name, cell)| text + &format!("| `{name}` | {cell} | |\n"))
}

/// Holds the first table below a heading against what a program states.
fn check_table(name: &str, heading: &str, stated: BTreeMap<String, String>) {
    let text = page(name);
    let (_, below) = text.split_once(&format!("## {heading}\n")).expect("the heading is there");
    let lines = below.split_inclusive('\n').skip_while(|line| !line.starts_with('|'));
    let table: String = lines.take_while(|line| line.starts_with('|')).collect();
    let right = generated(&table, stated);
    if std::env::var_os("QUORATE_BLESS").is_some() {
        let path = repository().join(format!("docs/{name}.md"));
        fs::write(path, text.replacen(&table, &right, 1)).expect("the page can be written");
    } else {
        assert_eq!(table, right, "{name} is out of date: run this test with QUORATE_BLESS=1");
    }
    assert!(!right.contains("| |\n"), "describe the new rows of {name}");
}

/// Formats a default for the manual: a number in groups of three digits, and other values as code.
fn default_cell(value: &str) -> String {
    match value.parse::<u64>() {
        Ok(n @ 1000..) => format!("{},{:03}", default_cell(&(n / 1000).to_string()), n % 1000),
        Err(_) if value != "–" => format!("`{value}`"),
        _ => value.to_owned(),
    }
}

#[test]
fn reference_has_every_setting_with_its_default() {
    let cells = |program| {
        let all = settings(program).into_iter();
        all.map(|(name, value)| (name, default_cell(&value))).collect::<BTreeMap<_, _>>()
    };
    check_table("reference/settings", "Settings of a node", cells("quorate-node"));
    let mut coordinator = cells("quorate-coordinator");
    coordinator.entry("listen".into()).and_modify(|written| {
        *written = format!("required; `init` writes {written}");
    });
    check_table("reference/settings", "Settings of a coordinator", coordinator);
}

#[test]
fn generated_table_keeps_descriptions_and_follows_the_program() {
    let table = "| a | b | c |\n| `gone` | 1 | x |\n| `kept{label}` | 2 | y | 2 | z |\n";
    let stated = [("kept", "3"), ("new", "4")].map(|(name, cell)| (name.into(), cell.into()));
    let right = "| a | b | c |\n| `kept{label}` | 3 | y | 2 | z |\n| `new` | 4 | |\n";
    assert_eq!(generated(table, stated.into()), right);
}

#[test]
fn reference_has_the_exit_codes_of_servers() {
    let numbers = |text: &str| -> BTreeSet<u8> {
        text.split_whitespace().filter_map(|word| word.parse().ok()).collect()
    };
    let stated = ["quorate-node", "quorate-coordinator"].into_iter().flat_map(|program| {
        let help = Command::new(binary(program)).arg("--help").output().expect("it runs").stdout;
        let help = String::from_utf8(help).expect("text");
        numbers(help.split_once("Exit codes:").expect("the help lists them").1)
    });
    let text = page("reference/exit-codes");
    let (_, table) = text.split_once("## Servers\n").expect("the heading is there");
    let listed = table.lines().filter_map(|row| row.split('|').nth(1)).flat_map(numbers);
    assert_eq!(listed.collect::<BTreeSet<_>>(), stated.collect());
}

fn source(file: &str) -> String {
    fs::read_to_string(repository().join("crates").join(file)).expect("the source file")
}

/// The fields of a struct with their types. The structs of these files are private.
fn fields(file: &str, name: &str) -> BTreeMap<String, String> {
    let text = source(file);
    let (_, body) = text.split_once(&format!("struct {name} {{\n")).expect("the struct is there");
    let lines = body.lines().take_while(|line| *line != "}").map(str::trim);
    let fields = lines.filter(|line| !line.starts_with(['/', '#']));
    let fields = fields.filter_map(|line| line.split_once(": "));
    fields.map(|(name, kind)| (name.to_owned(), kind.to_owned())).collect()
}

#[test]
fn reference_names_the_settings_of_other_files() {
    let names = |file, name| fields(file, name).into_keys().collect::<BTreeSet<_>>();
    let mut client = names("quorate-sdk/src/disk/home.rs", "ConfigFile");
    let workload = names("quorate-sdk/src/workload.rs", "WorkloadSettings");
    client.remove("workload");
    // Stored homes may have this line, which selects nothing.
    client.remove("_strict");
    client.extend(workload.iter().map(|name| format!("workload.{name}")));
    let mut issuer = names("quorate-issuer/src/rules.rs", "ProviderEntry");
    issuer.remove("rule");
    issuer.extend(names("quorate-issuer/src/rules.rs", "RuleEntry"));
    for (heading, expected) in [
        ("Settings of an archive", names("quorate-node/src/archive/settings.rs", "Written")),
        ("Settings of outside witnesses", names("quorate-quorum/src/outside.rs", "Entry")),
        ("Settings of a client or an operator", client),
        ("Settings of an issuer", issuer),
    ] {
        assert_eq!(documented(heading).into_keys().collect::<BTreeSet<_>>(), expected, "{heading}");
    }
}

/// The variables that string literals below this path name, outside of tests.
fn variables(path: &Path) -> BTreeSet<String> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if name.contains("test") || name == "quorate-commit" {
        return BTreeSet::new();
    }
    if let Ok(entries) = fs::read_dir(path) {
        return entries.flatten().flat_map(|entry| variables(&entry.path())).collect();
    }
    let text = fs::read_to_string(path).unwrap_or_default();
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let is_variable = |part: &&str| {
        part.starts_with("QUORATE_") && part.chars().all(|c| c.is_ascii_uppercase() || c == '_')
    };
    code.split('"').filter(is_variable).map(str::to_owned).collect()
}

#[test]
fn reference_names_every_variable() {
    let mut read = variables(&repository().join("crates"));
    read.extend(variables(&repository().join("clients/python/src")));
    let mut listed: BTreeSet<_> = documented("Environment variables").into_keys().collect();
    // The PKCS#11 module puts its names together, and other programs define the rest.
    listed.retain(|name| name.starts_with("QUORATE_") && !name.starts_with("QUORATE_PKCS11_"));
    assert_eq!(listed, read);
}

/// A running gateway lists a metric with labels only after its first sample, so this reads the source.
#[test]
fn manual_has_the_metrics_of_gateways_and_watches() {
    let listed = |name: &str, prefix: &str| {
        let mut rows = rows(&page(name));
        rows.retain(|name, _| name.starts_with(prefix));
        rows
    };
    let file = "quorate-gateway/src/base/metrics.rs";
    let (text, types) = (source(file), fields(file, "Metrics"));
    let registered = text.split("registry.register(").skip(1).map(|call| {
        // The name and the description are quoted, and the field follows.
        let parts: Vec<_> = call.splitn(5, '"').collect();
        let field =
            parts[4].split(".clone()").next().expect("a field").trim_matches([',', ' ', '\n']);
        let declared = types[field].to_lowercase();
        let kinds = ["counter", "gauge", "histogram"];
        let kind = kinds.into_iter().find(|kind| declared.contains(kind)).unwrap();
        metric(&format!("quorate_gateway_{}", parts[1]), kind)
    });
    assert_eq!(listed("gateways/README", "quorate_gateway_"), registered.collect());

    let text = source("quorate-cli/src/commands/audit/sink/pulse.rs");
    let served = text.lines().filter_map(|line| match line.split('"').collect::<Vec<_>>()[..] {
        [_, name, _, kind @ ("counter" | "gauge"), _, _, _] => {
            Some(metric(&format!("quorate_watch_{name}"), kind))
        }
        _ => None,
    });
    assert_eq!(listed("audit/siem", "quorate_watch_"), served.collect());
}

#[test]
fn reference_has_every_metric_with_its_type() {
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

    check_table("reference/metrics", "Nodes", metrics(&node));
    check_table("reference/metrics", "Coordinators", metrics(&coordinator));
}

/// Sets a free address for metrics in a configuration, and returns it.
fn serve_metrics(config: &Path, setting: &str) -> String {
    let address = quorate_tests::reserved_address().to_string();
    let text = fs::read_to_string(config).expect("the home has a configuration");
    fs::write(config, format!("{setting} = \"{address}\"\n{text}")).expect("it can be written");
    address
}

/// The names and types of all metrics that a program serves at this address.
fn metrics(address: &str) -> BTreeMap<String, String> {
    let mut stream = TcpStream::connect(address).expect("metrics are served");
    let request = format!("GET /metrics HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("the request is sent");
    let mut text = String::new();
    stream.read_to_string(&mut text).expect("the answer is text");
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    types.map(|(name, kind)| metric(name, kind)).collect()
}

/// A metric's name and type. Counters have the suffix of their samples.
fn metric(name: &str, kind: &str) -> (String, String) {
    let suffix = if kind == "counter" { "_total" } else { "" };
    (format!("{name}{suffix}"), kind.to_owned())
}
