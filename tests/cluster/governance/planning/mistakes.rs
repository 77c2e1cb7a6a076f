//! Mistakes in a file, and the schema with which editors find them.

use super::*;
use std::{collections::BTreeSet, path::Path};

/// The lines that follow a correct beginning, of which the last is wrong, and a part of the message.
const MISTAKES: [(&str, &str); 23] = [
    ("[keys.k]\nclinets = []", "there is no setting `clinets` here; did you mean `clients`?"),
    ("[key.k]", "did you mean `keys`?"),
    ("[keys.k]\npurpose = \"wrap\"\nclients = [\"shpo\"]", "did you mean `shop`?"),
    ("[keys.k]\npurpose = \"wrap\"\ngroups = [\"biling\"]", "did you mean `billing`?"),
    ("[keys.k]\npurpose = \"wrap\"\nnodes = [\"node-1\", \"node2\"]", "did you mean `node-2`?"),
    ("[keys.k]\npurpose = \"SIGN\"", "did you mean `sign`?"),
    ("[keys.k]\npurpose = \"wrap\"\nrotate_every = \"90 dais\"", "such as 30d"),
    ("[keys.k]\npurpose = \"wrap\"\nrotate_every = \"3 months\"", "use days"),
    ("[rules]\nrefresh_every = \"1s\"", "every 10 seconds to 366 days"),
    ("[accept]\nbakup = \"a trial\"", "did you mean `backup`?"),
    ("[keys.k]\nthreshold = \"2\"", "expected a whole number, without quotes"),
    ("[keys.k]\nthreshold = -2", "out of range"),
    ("[keys.k]\nclients = \"shop\"", "expected a list in brackets"),
    ("[keys.k]\npurpose =\u{a0}\"sign\"", "a no-break space"),
    ("[keys.k]\npurpose = \u{201c}sign\u{201d}", "typographic quotes"),
    ("[keys.k]\n[keys.k]", "duplicate key"),
    ("[keys.k]", "To encrypt data, choose `wrap`"),
    ("[defaults]\npurpose = \"wrap\"\n[keys.k]", "state a `threshold`"),
    ("[keys.k]\nnodes = []", "must not be empty"),
    ("[defaults]\npurpose = \"warp\"", "did you mean `wrap`?"),
    (
        "[keys.k]\npurpose = \"wrap\"\nclients = [\"shop\"]\ngrants = [{ client = \"shop\" }]",
        "twice",
    ),
    (
        "[keys.k]\npurpose = \"wrap\"\n[[keys.k.grants]]\nclient = \"shop\"\n\
         until = \"31/01/2099\"",
        "such as 2027-01-31",
    ),
    ("[[keys.k.grants]]\nclient = \"shop\"\nuntil = 2099-01-31", "quotes"),
];

#[test]
#[ignore = "ci"]
fn mistakes_get_their_line_and_a_suggestion() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).log_filter("info").start();
    let head = clients(cluster, &["shop"]) + "[groups.billing]\n";
    let texts = MISTAKES.map(|(lines, advice)| (format!("{head}{lines}\n"), advice));
    let others = [
        (format!("cluster = \"{}\"", "0".repeat(64)), "another cluster"),
        ("# nothing\n".into(), "the file states nothing"),
    ];
    let mut wrong = Vec::new();
    for (at, (text, advice)) in texts.into_iter().chain(others).enumerate() {
        // Every other file is saved as on Windows.
        write(
            cluster,
            &if at % 2 == 0 {
                format!("\u{feff}{}", text.replace('\n', "\r\n"))
            } else {
                text.clone()
            },
        );
        let output = run(cluster, "operator-1", "apply FILE --yes");
        let (told, place) = (stderr(&output), format!("cluster.toml:{}: ", text.lines().count()));
        if output.status.code() != Some(2) || !told.contains(&place) || !told.contains(advice) {
            wrong.push(format!("expected {place}{advice}, got {told}"));
        }
    }
    assert_eq!(wrong, [""; 0]);
    write(cluster, "[keys.k]\nclinets = []");
    let told = run(cluster, "operator-1", "--output json plan FILE").stderr;
    let told: Value = serde_json::from_slice(&told).unwrap();
    assert_eq!(told["error"]["fields"], json!({ "file": file(cluster), "line": 2 }));
    assert_eq!(ask(cluster, "order pending"), json!([]));
}

/// Returns the names that the parser offers in place of an unknown one in a table.
fn offered(dir: &Path, header: &str) -> BTreeSet<String> {
    let file = dir.join("cluster.toml");
    fs::write(&file, format!("{header}\nzzz = \"z\"\n")).unwrap();
    let told = stderr(&quorate_tests::run(dir, &["plan", file.to_str().unwrap()], b""));
    let (_, names) = told.lines().next().unwrap().split_once("there are: ").expect(&told);
    names.split(", ").map(Into::into).collect()
}

/// Compares a table and those below it with the parser, and returns their number.
fn compare(dir: &Path, schema: &Value, header: &str, path: &str) -> usize {
    let Some(fields) = schema["properties"].as_object() else { return 0 };
    assert_eq!(offered(dir, header), fields.keys().cloned().collect::<BTreeSet<_>>(), "{header}");
    let below = fields.iter().map(|(name, field)| {
        let path = format!("{path}{name}");
        compare(dir, field, &format!("[{path}]"), &format!("{path}."))
            + compare(dir, &field["items"], &format!("[[{path}]]"), &format!("{path}."))
            + compare(
                dir,
                &field["additionalProperties"],
                &format!("[{path}.x]"),
                &format!("{path}.x."),
            )
    });
    1 + below.sum::<usize>()
}

#[test]
fn schema_has_exactly_the_parsers_settings() {
    let dir = tempfile::tempdir().unwrap();
    let schema = json(&quorate_tests::run(dir.path(), &["plan", "--schema"], b""));
    assert_eq!(compare(dir.path(), &schema, "", ""), 10);
    let risks = &schema["properties"]["accept"]["propertyNames"]["enum"];
    assert_eq!(json!(offered(dir.path(), "[accept]")), *risks);
}
